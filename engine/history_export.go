package engine

// The history of a table in a backup.
//
// It must have the edits that the saved values contain, and no others, since an undo takes an edit out of the key's value.
// But clients keep writing while the keys are read. So the export notes the end of the history's log before the first key,
// and saves all entries up to there. It saves a later entry if the key's value had that edit when it was read. The next
// increment of a continuous backup begins at the noted end, and so repeats such entries, which does no harm.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/archive"
)

const (
	// maxChangedKeyBytes bounds historyExport.changed. Each key takes changedActorBytes for each actor, and as much again.
	maxChangedKeyBytes = 8 << 20
	changedActorBytes  = 64
)

// historyExport saves the history of one table.
type historyExport struct {
	engine *Engine
	table  *table
	edits  history.Export

	// listed has the clock of each partition when its keys were listed, and is empty for a list of changed keys. The backup
	// has the effect of all these writes, also where they have deleted a key.
	listed [Partitions]clock.Clock
	// changed has the contexts of the saved keys that may have further writes.
	changed      map[string]clock.Context
	changedBytes int
}

// beginHistoryExport returns nil if the table has no history.
func (e *Engine) beginHistoryExport(ctx context.Context, t *table, write func(*archived.History) error) (*historyExport, error) {
	if !t.keepsHistory() {
		return nil, nil
	}
	x := &historyExport{engine: e, table: t, changed: map[string]clock.Context{}}
	if err := x.awaitEntries(ctx); err != nil {
		return nil, err
	}
	sh, h := e.shared, e.shared.historyOf(t)
	x.edits = history.Export{
		Store: sh.history, Table: h, Until: sh.history.LastNumber(h.ID), IsSaved: x.isSaved, Write: write,
		LatestErasure: func(key string) int64 { return int64(sh.erased(t, key).Latest) },
	}
	return x, nil
}

// awaitEntries waits until the edits so far are in the history.
func (x *historyExport) awaitEntries(ctx context.Context) error {
	if x.engine.isDriven { // a simulation cannot wait for the disk
		return nil
	}
	source, _ := x.engine.HistorySource()
	if _, err := source.Table(ctx, x.table.name); err != nil {
		return fmt.Errorf("back up the history of table %s: %w", x.table.name, err)
	}
	return nil
}

// noteListed is called under the lock with which the keys of a partition are listed. x may be nil.
func (x *historyExport) noteListed(p *partition, r *replica.Replica) {
	if x != nil {
		x.listed[p.id.Index] = r.Clock()
	}
}

// noteRead is called with the context of each key that is saved. versions is empty if the key has none, or if they have
// been merged. x may be nil.
func (x *historyExport) noteRead(ctx context.Context, key string, versions []replica.Version, seen clock.Context) error {
	if x == nil {
		return nil
	}
	listed := x.listed[x.table.partition(key).id.Index]
	isUnchanged := len(versions) > 0 && !slices.ContainsFunc(versions, func(v replica.Version) bool { return !listed.Has(v.Dot) })
	if isUnchanged {
		return nil
	}
	x.changed[key] = seen
	x.changedBytes += len(key) + (1+len(seen))*changedActorBytes
	if x.changedBytes < maxChangedKeyBytes {
		return nil
	}
	return x.saveChanged(ctx)
}

// saveChanged saves the later entries of the changed keys, and forgets those.
func (x *historyExport) saveChanged(ctx context.Context) error {
	if err := x.awaitEntries(ctx); err != nil {
		return err
	}
	later := x.edits
	later.After = later.Until
	later.IsSaved = x.isInChanged
	err := later.Run(ctx)
	clear(x.changed)
	x.changedBytes = 0
	return err
}

func (x *historyExport) isSaved(key string, actor [16]byte, counter uint64) bool {
	listed := x.listed[x.table.partition(key).id.Index]
	return x.isInChanged(key, actor, counter) || listed.Has(clock.Dot{Actor: clock.ActorFrom(actor), Counter: counter})
}

func (x *historyExport) isInChanged(key string, actor [16]byte, counter uint64) bool {
	return x.changed[key].Covers(clock.Dot{Actor: clock.ActorFrom(actor), Counter: counter})
}

// finish saves the history, once all keys have been read.
func (x *historyExport) finish(ctx context.Context) error {
	if err := x.awaitEntries(ctx); err != nil {
		return err
	}
	return x.edits.Run(ctx)
}

func historyWriter(to *archive.Writer) func(*archived.History) error {
	return func(h *archived.History) error {
		var r archive.Record
		r.SetHistory(h)
		return to.Write(r)
	}
}
