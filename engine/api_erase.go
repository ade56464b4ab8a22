package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Erase calls remove, which must delete the keys, and then marks them as erased; see erase.go. It returns when the
// connected members have the marks. It is for package kvnode, which knows how each kind of table deletes.
//
// ErrNoTable and ErrOverloaded may precede remove. After any error the call can be repeated.
func (e *Engine) Erase(ctx context.Context, table string, keys []string, remove func() error) error {
	t, err := e.readable(ctx, table)
	if err != nil {
		return err
	}
	r := erasureRequest{after: e.shared.latestTimeOf(t, slices.Values(keys))}
	for _, key := range keys {
		r.marks = append(r.marks, erasure.Named{Name: erasure.OfKey(key), Owner: t.ownerOf(key)})
	}
	return e.erase(ctx, t, &r, remove)
}

// EraseTable is Erase for all keys that the table has or has had.
func (e *Engine) EraseTable(ctx context.Context, table string, remove func() error) error {
	return e.ErasePrefix(ctx, table, "", remove)
}

// ErasePrefix is Erase, with one mark, for all keys with a prefix that the table has or has had.
func (e *Engine) ErasePrefix(ctx context.Context, table, prefix string, remove func() error) error {
	t, err := e.readable(ctx, table)
	if err == nil && prefix != "" {
		err = tablerules.CheckKey(prefix)
	}
	if err != nil {
		return err
	}
	sh, name := e.shared, e.shared.markTable(t)
	r := erasureRequest{
		marks:       []erasure.Named{{Name: erasure.OfPrefix(prefix), Owner: t.ownerOf(prefix)}},
		isOfAllKeys: prefix == "",
		after:       max(sh.latestTimeOf(t, t.keysWithPrefix(prefix)), sh.store.marks.Latest(name)),
	}
	if err := e.erase(ctx, t, &r, remove); err != nil {
		return err
	}
	// The new mark makes those below the prefix needless. They are hashes, and can be found only by their owner.
	isBelow := func(m erasure.Record) bool { return prefix == "" || m.Owner == erasure.OwnerOf(prefix) }
	sh.deleteMarks(keysOfMarks(name, sh.store.marks.Where(name, isBelow)), r.marks[0].Time)
	return nil
}

// erasureRequest says what is to be erased.
type erasureRequest struct {
	// marks lack their time and scope until they are written.
	marks       []erasure.Named
	isOfAllKeys bool
	// after is a time that the marks must exceed.
	after erasure.Time
}

func (e *Engine) erase(ctx context.Context, t *table, r *erasureRequest, remove func() error) error {
	sh := e.shared
	if err := sh.checkErasure(r); err != nil {
		return err
	}
	if err := remove(); err != nil || len(r.marks) == 0 {
		return err
	}
	at := max(r.after, sh.plausibleTime(sh.stamp()), sh.erasureTime()) + 1
	for i := range r.marks {
		r.marks[i].Time = at
		r.marks[i].Scope = sh.store.marks.Scope()
	}
	return e.writeMarks(ctx, t, r.marks)
}

// writeMarks writes marks, and waits until the connected members have them.
func (e *Engine) writeMarks(ctx context.Context, t *table, marks []erasure.Named) error {
	dots, events, err := e.shared.putMarks(e.shared.markTable(t), marks)
	e.shared.report(events...)
	if err != nil || len(dots) == 0 {
		return err
	}
	return e.awaitRecord(ctx, dots...)
}

// checkErasure refuses an erasure whose records could not be written.
func (sh *sharedState) checkErasure(r *erasureRequest) error {
	// Like new tables, marks may use a quarter of the reserve. That of a whole table replaces all its others.
	needed := sh.dataBytes() - sh.evictableBytes() + int64(len(r.marks))*erasure.RecordBytes
	if needed-sh.reserveBytes()/4 > sh.cfg.Memory.DataShare() && !r.isOfAllKeys {
		return fmt.Errorf("no room for the marks of erased keys, and nothing was deleted: %w", errMemoryFull(sh.cfg.Name))
	}
	return sh.checkCatalogueDisks()
}

// latestTimeOf returns the latest time among the marks and versions of some keys. Their writers' clocks may be ahead
// of this node's.
func (sh *sharedState) latestTimeOf(t *table, keys iter.Seq[string]) erasure.Time {
	latest := sh.latestCreation(t)
	for key := range keys {
		latest = max(latest, sh.erased(t, key).Latest)
		for _, v := range t.partition(key).versions(key) {
			latest = max(latest, sh.plausibleTime(v.Stamp), v.Provenance().Created())
		}
	}
	return latest
}

// plausibleTime limits the time of a timestamp. A mark that took next year's date from a wrong clock would keep its
// key's conflicts out of the journal until then.
func (sh *sharedState) plausibleTime(t clock.Timestamp) erasure.Time {
	return min(erasureTimeOf(t), sh.erasureTime()+erasure.Time(clock.MaxDrift.Milliseconds()))
}

func (t *table) keysWithPrefix(prefix string) iter.Seq[string] {
	within := backend.Range{From: prefix, To: prefix + strings.Repeat("\xff", kv.MaxKeyBytes+1)}
	return func(yield func(string) bool) {
		for key := range t.keys(backend.Selection{Order: backend.AnyOrder, Range: within}) {
			if strings.HasPrefix(key, prefix) && !yield(key) {
				return
			}
		}
	}
}

// ErasureVersion returns a number that changes when the node learns of an erasure. It is for package kvnode.
func ErasureVersion(e *Engine) uint64 { return e.shared.store.marks.Version() }
