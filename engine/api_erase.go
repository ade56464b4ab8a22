package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// maxErasureBytes bounds the Erasure records. Each side of a network split may write that many.
const maxErasureBytes = 8 << 20

var errTooManyErasures = fmt.Errorf("%w: too many erasures wait for all members, and nothing was deleted: "+
	"try again once all members have been connected for ten minutes", ErrOverloaded)

// Erase calls remove, which must delete the keys, and then has every member remove their old values from its
// journal and caches; see erase.go. It returns when the connected members no longer show them. It is for
// package kvnode, which knows how each kind of table deletes.
//
// ErrNoTable, ErrOldMembers and ErrOverloaded may precede remove. After any error the call can be repeated.
func (e *Engine) Erase(ctx context.Context, table string, keys []string, remove func() error) error {
	return e.erase(ctx, catalogue.Erasure{Table: table}, keys, remove)
}

// EraseTable is Erase for all keys that the table has or has had.
func (e *Engine) EraseTable(ctx context.Context, table string, remove func() error) error {
	return e.erase(ctx, catalogue.Erasure{Table: table, IsOfAllKeys: true}, nil, remove)
}

func (e *Engine) erase(ctx context.Context, rec catalogue.Erasure, keys []string, remove func() error) error {
	t, err := e.readable(ctx, rec.Table)
	if err != nil {
		return err
	}
	for _, key := range keys {
		rec.Keys = append(rec.Keys, catalogue.HashKey(key))
	}
	if err := e.shared.checkErasure(t, rec); err != nil {
		return err
	}
	newest := t.newestStamp(keys, rec.IsOfAllKeys) // its writer's clock may be ahead of this node's
	if err := remove(); err != nil || len(keys) == 0 && !rec.IsOfAllKeys {
		return err
	}
	rec.Until = clock.TimestampOf(max(newest, e.shared.stamp()).Time().Add(time.Millisecond))
	if !t.isReplicated() { // the other members' keys of these names are their own
		erased := catalogue.ErasedTables{}
		erased.Add(rec)
		e.shared.purge(erased, true)
		return nil
	}
	v := e.shared.published.Load()
	rec.Absent = v.disconnectedNames(v.known)
	encoded := e.shared.codec.Encode(rec)
	return e.decide(ctx, catalogue.KeyOfErasure(encoded), func([]replica.Version) ([]byte, error) { return encoded, nil })
}

// checkErasure refuses an erasure whose record could not be written.
func (sh *sharedState) checkErasure(t *table, rec catalogue.Erasure) error {
	if !t.isReplicated() {
		return nil
	}
	if err := sh.requireRelease(releaseFourteen, "erasing"); err != nil {
		return err
	}
	if sh.store.erasureBytes()+rec.Size() > maxErasureBytes {
		return errTooManyErasures
	}
	return sh.checkCatalogueDisks()
}

// newestStamp returns the latest timestamp among the versions of the given keys, or of all.
func (t *table) newestStamp(keys []string, isOfAllKeys bool) (newest clock.Timestamp) {
	note := func(key string) {
		for _, v := range t.partition(key).versions(key) {
			newest = max(newest, v.Stamp)
		}
	}
	for _, key := range keys {
		note(key)
	}
	if isOfAllKeys {
		for key := range t.allKeys() {
			note(key)
		}
	}
	return newest
}

// ErasureVersion returns a number that changes when the node learns of an erasure, and at times without one. It is
// for package kvnode.
func ErasureVersion(e *Engine) uint64 {
	return e.shared.store.versions().erasures
}
