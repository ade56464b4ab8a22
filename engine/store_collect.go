package engine

import (
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// collect drops the log entries of mutations that all known members have, and reaps tombstones.
func (c *Core) collect() {
	known, connected := c.members.knownActors(), c.members.reapers()
	awaited := c.members.withForgotten(known)
	view, hasDueReceipts := c.members.editView(awaited), false
	for _, p := range c.partitionsToCollect(view) {
		reaped, needTombstones := false, known
		if p.threeWay.Load() {
			needTombstones = awaited
		}
		p.update(func(r *replica.Replica) {
			if r.NumUnstable() > 0 {
				r.Collect(known)
			}
			if r.NumPasts() > 0 && r.CollectAged(known) > 0 {
				c.noteActivity()
			}
			c.collectEditsLocked(p, view)
			hasDueReceipts = hasDueReceipts || r.Receipts().HasDue()
			reaped = c.reapLocked(p, needTombstones, connected)
		})
		if reaped {
			c.shared.store.markToSend(p)
		}
	}
	if hasDueReceipts {
		c.dropReceipts(known)
	}
	c.reapLocals()
}

// partitionsToCollect returns those of everyPartition that may have garbage, or must learn of the view.
func (c *Core) partitionsToCollect(view merge.View) []*partition {
	last := c.lastEditView
	c.lastEditView = nil
	if c.boot.ready {
		c.lastEditView = &view
	}
	if isKnown := last != nil && last.ID == view.ID && slices.Equal(last.Present, view.Present); !isKnown {
		return c.shared.everyPartition()
	}
	parts := []*partition{c.shared.store.catalogue}
	for _, t := range c.shared.store.allTables() {
		switch hasAbsentMembers := view.ID != 0; {
		case !t.isReplicated():
			// reapLocals collects it.
		case hasAbsentMembers && t.isThreeWay():
			// Even a partition without records notes when it has caught up with the present members.
			parts = append(parts, t.parts[:]...)
		default:
			parts = t.appendAwake(parts)
		}
	}
	return parts
}

// Reaped is a mutation with which a node removed a tombstone: a visible delete that was all that
// remained of its key.
type Reaped struct {
	Table string
	Epoch uint64
	replica.Reaped
}

// reapers returns the connected members that can reap tombstones.
func (m *membership) reapers() []clock.Actor {
	var out []clock.Actor
	for _, p := range m.sorted {
		if p.hello.Ready && !p.hello.Leaving {
			out = append(out, p.actor)
		}
	}
	return out
}

// reapLocked removes the tombstones of a partition that are causally stable and that this node is
// responsible for. A node that is not ready or is shutting down leaves them to others.
func (c *Core) reapLocked(p *partition, known, connected []clock.Actor) bool {
	if p.rep.NumLone() == 0 || !c.boot.ready || c.leaving != nil || c.shared.frozen.Load() || p.rep.Self() != c.shared.cfg.Actor {
		return false
	}
	reaped := p.rep.Reap(known, connected)
	for _, m := range reaped {
		c.reaped = append(c.reaped, Reaped{Table: p.id.Table, Epoch: p.id.Epoch, Reaped: m})
	}
	return len(reaped) > 0
}

// reapLocals removes the tombstones and records of local tables, which need not wait for other members.
func (c *Core) reapLocals() {
	for _, t := range c.shared.store.sortedTables() {
		if t.isReplicated() {
			continue
		}
		for _, p := range t.appendAwake(nil) {
			p.update(func(r *replica.Replica) {
				if c.collectEditsLocked(p, merge.View{}); c.reapLocked(p, nil, nil) {
					dropReplicationState(r)
				}
			})
		}
	}
}

// numTombstones counts the keys of all tables of which only deletes remain.
func (s *store) numTombstones() int {
	n := 0
	for _, t := range s.sortedTables() {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { n += r.NumLone() })
		}
	}
	return n
}

// localPruneRounds bounds the pruning rounds per tick for local tables. Each holds a partition's
// lock for a few thousand keys.
const localPruneRounds = 8

// planLocalPruning lists the partitions of local tables that have ancestries. Without replication
// these are useful only for a few seconds, to writes with an old context.
func (c *Core) planLocalPruning() {
	if len(c.localsToPrune) > 0 {
		return
	}
	for _, t := range c.shared.store.sortedTables() {
		if t.isReplicated() {
			continue
		}
		for _, p := range t.parts {
			if p.numAncestries() > 0 {
				c.localsToPrune = append(c.localsToPrune, p)
			}
		}
	}
}

// pruneLocals prunes some of those ancestries.
func (c *Core) pruneLocals() {
	for range localPruneRounds {
		if len(c.localsToPrune) == 0 {
			return
		}
		if !c.localsToPrune[0].pruneAncestries() {
			c.localsToPrune = c.localsToPrune[1:]
		}
	}
}

// historyRetention is how long overwritten versions are kept as bases for late writes, unless their table is three-way.
const historyRetention = 10 * time.Minute

// historyPruneInterval is how often overwritten versions are pruned.
const historyPruneInterval = time.Second

// historyPruneRounds bounds the pruning rounds per tick. Each covers about a thousand keys per
// replica, which in total is more than writers can overwrite meanwhile.
const historyPruneRounds = 4

// pruneHistory drops overwritten versions that are older than historyRetention or exceed
// Config.LateBytes. The largest partitions lose their oldest versions first, so a busy table cannot
// evict the history of others. Age is measured in run time, which setting the clock does not
// affect.
func (c *Core) pruneHistory() {
	s, lateBytes := c.shared.store, c.shared.lateBytes()
	c.process.runTime += max(c.now.Sub(c.lastTick), 0)
	c.process.noteRunning(c.now, c.shared.cfg.CloseAfter)
	// Large values can fill the history many times over within one interval.
	if c.now.Before(c.nextHistoryPrune) && s.unprunedBytes.Load() < lateBytes/8 {
		return
	}
	s.unprunedBytes.Store(0)
	c.nextHistoryPrune = c.now.Add(historyPruneInterval)
	now, before := stampAfter(c.process.runTime), stampAfter(max(c.process.runTime-historyRetention, 0))
	var parts []*partition
	for _, t := range s.sortedTables() {
		for _, p := range t.parts {
			if !p.passTimeIfEmpty(now, before) {
				parts = append(parts, p)
			}
		}
	}
	forget := func(room int64) (sizes []int64, all int64) {
		for _, p := range parts {
			sizes = append(sizes, p.pruneHistory(now, before, room))
			all += sizes[len(sizes)-1]
		}
		return sizes, all
	}
	sizes, left := forget(math.MaxInt64)
	if left > lateBytes {
		c.nextHistoryPrune = c.now // prune little and often while writers keep it full
		share := shareOf(lateBytes, sizes)
		for round := 0; round < historyPruneRounds && left > lateBytes; round++ {
			_, left = forget(share)
		}
	}
	forgetIDs(parts, c.process.runTime, c.idBytes())
	s.counters.lateBytes.Store(left + s.mergedValues.size())
	s.catalogue.pruneHistory(now, clock.MaxTimestamp, 0) // catalogue records are never merged by a handler
}

func stampAfter(d time.Duration) clock.Timestamp { return clock.Timestamp(d.Milliseconds()) }

// shareOf returns the max-min fair share: the largest cap on each size with which all fit into
// room.
func shareOf(room int64, sizes []int64) int64 {
	sizes = slices.Sorted(slices.Values(sizes))
	for i, size := range sizes {
		if left := int64(len(sizes) - i); size > room/left {
			return room / left
		}
		room -= size
	}
	return math.MaxInt64
}
