package engine

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// A member that was down or cut off during a restore learns of the new table before repair has brought its
// keys. It must not show a part of them, so the table is incomplete there: clients wait briefly, and then get
// ErrNotReady. It is complete once its clocks cover the mutations that the catalogue.Restore record counts.
//
// Those mutations can also be lost, like any others, and then the table must not stay unavailable. So the
// wait also ends when no member can have more, and when a node starts with a table that is only in memory.

var errIncomplete = reword.As("not ready: the table was restored while this node was down or cut off, and it has yet to fetch the keys: "+
	"try another node, or start the members that are down", kv.ErrNotReady)

// completion tracks whether a restored table has all of its keys. The copies of a table share it.
type completion struct {
	// record is the dot of its catalogue.Restore record, if it has one. The store's mutex guards it.
	record clock.Dot
	// awaited is the restore of which mutations are missing, or nil.
	awaited atomic.Pointer[awaitedRestore]
}

type awaitedRestore struct {
	catalogue.Restore

	done chan struct{}
}

func (t *table) isIncomplete() bool { return t.completion.awaited.Load() != nil }

// hasAllOf reports whether the table has every mutation of a restore.
func (t *table) hasAllOf(r catalogue.Restore) bool {
	for i, n := range r.Counters[:min(len(r.Counters), Partitions)] {
		if t.parts[i].clock().Base(r.Actor) < n {
			return false
		}
	}
	return true
}

// expectRestoredLocked marks a table that has just become current as incomplete, if it is.
func (s *store) expectRestoredLocked(name string, versions []replica.Version) {
	t, isOpen := s.tables[name]
	if !isOpen || t.epoch < minEpochStep || !t.isReplicated() {
		return
	}
	r, dot, found := catalogue.RestoreOf(s.codec, versions, t.epoch)
	if t.completion.record = dot; found && !t.hasAllOf(r) {
		t.completion.awaited.Store(&awaitedRestore{Restore: r, done: make(chan struct{})})
		s.hasIncomplete.Store(true)
	}
}

// completeRestored ends the wait of the tables that have their keys, or cannot expect more.
func (c *Core) completeRestored() {
	isStarting := !c.wasReady
	if c.wasReady = c.boot.ready; !c.shared.store.hasIncomplete.Load() || !c.shared.store.hasIncomplete.Swap(false) {
		return
	}
	for _, t := range c.shared.store.tablesWhere((*table).isIncomplete) {
		r := t.completion.awaited.Load()
		survivesRestarts := t.parts[0].isPersistent() && t.storageChange.Stamp == 0
		_, isFinalized := c.shared.store.retirement(r.Actor)
		if t.hasAllOf(r.Restore) || isFinalized || isStarting && !survivesRestarts || c.hasAllThatExists(t) {
			t.endWait()
		} else {
			c.shared.store.hasIncomplete.Store(true)
		}
	}
}

// hasAllThatExists reports whether every known member is connected, and has the table as this node does. Its hello must have
// the same catalogue too. An older one may list the table as it was while staged, such as when it was still empty.
func (c *Core) hasAllThatExists(t *table) bool {
	if !c.boot.ready || c.shared.published.Load().hasAbsentMembers() {
		return false
	}
	ours := digestOf(t.name, t.epoch, t.parts[:])
	mayHaveMore := func(p *peer) bool { return !c.retirement.hasSameCatalogue(p) || !slices.Contains(p.hello.Tables, ours) }
	return !slices.ContainsFunc(c.members.sorted, mayHaveMore)
}

// endWait wakes the clients that wait for an incomplete table.
func (t *table) endWait() {
	if r := t.completion.awaited.Swap(nil); r != nil {
		close(r.done)
	}
}

// awaitComplete waits, for at most AckTimeout, until an incomplete table has its keys.
func (e *Engine) awaitComplete(ctx context.Context, t *table) error {
	r := t.completion.awaited.Load()
	switch {
	case r == nil:
		return nil
	case e.isDriven:
		return errIncomplete
	}
	timer := time.NewTimer(e.shared.cfg.AckTimeout)
	defer timer.Stop()
	select {
	case <-r.done:
		if t.parts[0].isClosed.Load() {
			return errIncomplete
		}
		return nil
	case <-e.ctx.Done():
		return kv.ErrClosed
	case <-timer.C:
		return errIncomplete
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errIncomplete, ctx.Err())
	}
}

// awaitAllComplete is awaitComplete for the named tables, or for all if there are no names.
func (e *Engine) awaitAllComplete(ctx context.Context, names []string) error {
	for _, t := range e.shared.store.tablesWhere(func(t *table) bool { return len(names) == 0 || slices.Contains(names, t.name) }) {
		if err := e.awaitComplete(ctx, t); err != nil {
			return fmt.Errorf("table %s: %w", t.name, err)
		}
	}
	return nil
}
