package engine

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// historyRetention is how long overwritten versions are remembered, for writes that build on them.
const historyRetention = 10 * time.Minute

// origin is what siblings come from, as far as all members know how to find that.
type origin struct {
	base  *replica.Ancestor // that all of them overwrote, or nil
	isNew bool              // there never was one
}

// originOf finds it. Members of the first release know less of it: with these all judge as they do.
func (s *store) originOf(siblings []replica.Version) origin {
	if !s.understands(releaseTwo) {
		return origin{base: replica.Base(siblings)}
	}
	base, isSure := replica.Origin(siblings)
	return origin{base: base, isNew: base == nil && isSure}
}

// given returns the base as handlers see it.
func (o origin) given() *replica.Version {
	if o.base == nil || o.base.Lacks {
		return nil
	}
	return &o.base.Version
}

// public shows the base, unless its value is not known here, and whether there never was one.
func (o origin) public() (base *Version, isNew bool) {
	if o.given() == nil {
		return nil, o.isNew
	}
	v := publicVersion(*o.given())
	return &v, false
}

// withOrigin returns the entry with what its versions come from.
func withOrigin(entry Conflict, o origin) Conflict {
	entry.Base, entry.New = o.public()
	return entry
}

// runHandler runs a judge on versions that come from a base, or are new on every side.
func runHandler(ctx context.Context, loaded LoadedHandler, key string, versions []replica.Version, base *replica.Version, isNew bool) (Verdict, error) {
	if d, ok := loaded.(NewKeyHandler); ok && isNew {
		return d.JudgeNew(ctx, key, versions) //nolint:wrapcheck // the caller does
	}
	return loaded.Judge(ctx, key, versions, base) //nolint:wrapcheck // the caller does
}

// reviewOrigins has all conflicts looked at again: with another release of the members other bases are known.
func (c *conflictManager) reviewOrigins() {
	c.rescan = true
	for _, t := range c.store.sortedTables() {
		c.store.invalidateViews(t)
	}
}

// historyPruneInterval is how often overwritten versions are forgotten.
const historyPruneInterval = time.Second

// historyPruneRounds bounds how often one tick has each replica forget its thousand keys: more than writers
// can overwrite meanwhile.
const historyPruneRounds = 4

// pruneHistory forgets what was overwritten long ago, and what there is no room for. The oldest versions go of those partitions that have the most, so that a busy
// table does not take the room of the others. Its clock is the time that has passed between ticks, which nobody sets.
func (c *Core) pruneHistory() {
	s := c.store
	s.runTime += max(c.now.Sub(c.lastTick), 0)
	s.noteRunning(c.now, c.cfg.CloseAfter)
	if c.now.Before(c.nextHistoryPrune) {
		return
	}
	c.nextHistoryPrune = c.now.Add(historyPruneInterval)
	var parts []*partition
	for _, t := range s.sortedTables() {
		parts = append(parts, t.parts[:]...)
	}
	now, before := stampAfter(s.runTime), stampAfter(max(s.runTime-historyRetention, 0))
	forget := func(room int64) (sizes []int64, all int64) {
		for _, p := range parts {
			sizes = append(sizes, p.pruneHistory(now, before, room))
			all += sizes[len(sizes)-1]
		}
		return sizes, all
	}
	sizes, left := forget(math.MaxInt64)
	if left > c.cfg.LateBytes {
		c.nextHistoryPrune = c.now // little and often while writers keep it full
		share := shareOf(c.cfg.LateBytes, sizes)
		for round := 0; round < historyPruneRounds && left > c.cfg.LateBytes; round++ {
			_, left = forget(share)
		}
	}
	s.counters.lateBytes.Store(left)
	s.catalogue.pruneHistory(now, clock.MaxTimestamp, 0) // its conflicts are never merged
}

func stampAfter(d time.Duration) clock.Timestamp { return clock.Timestamp(d.Milliseconds()) }

// shareOf returns the most that each may have so that all fit into the room; who has less leaves the rest to the others.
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
