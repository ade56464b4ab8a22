package engine

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/zeebo/xxh3"
)

// Copies names the places in which a node's memory has something of a key of the table carts. overwritten is
// a version that the key has had.
func Copies(e *Engine, key string, overwritten clock.Dot) (places []string) {
	s, j := e.shared.store, e.shared.journal
	t, _ := s.table("carts")
	note := func(place string, has bool) {
		if has {
			places = append(places, place)
		}
	}
	j.mu.Lock()
	note("journal", slices.ContainsFunc(j.order, func(entry *journalEntry) bool { return entry.Key == key }))
	j.mu.Unlock()
	for h := range j.log.Before(newestHead()) {
		note("log", h.Key == key)
	}
	t.partition(key).view(func(r *replica.Replica) {
		_, has := r.ValueOf(key, overwritten)
		note("overwritten", has)
	})
	s.mergedValues.erase("carts", func(of string, _ clock.Timestamp) bool {
		note("merged", of == key)
		return false
	})
	note("view", t.views.siblingsByKey()[key] != "")
	return slices.Compact(places)
}

// Erasures returns a node's marks and Erasure records as they are stored, with their keys.
func Erasures(e *Engine) (all []string) {
	e.shared.store.catalogue.view(func(r *replica.Replica) {
		for _, prefix := range []string{erasure.KeyMark, catalogue.KeyErasure} {
			for key, versions := range r.Prefix(prefix) {
				all = append(all, key+string(versions[0].Value))
			}
		}
	})
	return all
}

// HasRecord reports whether a node has the record of an edit of a key of the table carts.
func HasRecord(e *Engine, key string, d clock.Dot) (has bool) {
	t, _ := e.shared.store.table("carts")
	t.partition(key).view(func(r *replica.Replica) { has = r.Edits().HasRecord(key, d) })
	return has
}

// DataBytesBesideMarks returns the memory that a node has counted, without what quotas charge for its marks.
func DataBytesBesideMarks(e *Engine) int64 {
	return e.shared.dataBytes() - int64(len(Erasures(e)))*erasure.RecordBytes
}

// EraseAsVersion020 erases a key of the table carts without writing a mark.
func EraseAsVersion020(ctx context.Context, e *Engine, key string) error {
	if _, err := e.Delete(ctx, "carts", []string{key}); err != nil {
		return err
	}
	until := clock.TimestampOf(e.shared.cfg.Now().Add(time.Millisecond))
	sum := sha256.Sum256([]byte(key))
	hash := catalogue.KeyHash{Fast: xxh3.HashString(key), Strong: [8]byte(sum[:])}
	encoded := e.shared.codec.Encode(catalogue.Erasure{Table: "carts", Until: until, Keys: []catalogue.KeyHash{hash}})
	return e.decide(ctx, catalogue.KeyErasure+"1", func([]replica.Version) ([]byte, error) { return encoded, nil })
}

// Marks returns those of the table carts.
func Marks(e *Engine) []erasure.Named {
	return e.shared.store.marks.Where("carts", func(erasure.Record) bool { return true })
}

// GiveMarks makes a node apply marks of the table carts that are not in its catalogue.
func GiveMarks(e *Engine, marks []erasure.Named) {
	for _, m := range marks {
		e.shared.store.marks.Set("carts", m, 0)
	}
}
