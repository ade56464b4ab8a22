package engine

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// The budgets of caches and queues under a memory limit; see the overview in memory.go.

// The limit divided by each of these is a budget. Where a fixed budget is smaller, that applies.
const (
	// These are for all tables together.
	dotLogDivisor = 32
	viewsDivisor  = 64
	// These queues refuse writes when they are full, so they shrink less than caches do.
	backlogDivisor  = 32
	requestsDivisor = 16
	// listingDivisor is for the values that one listing of the journal loads.
	listingDivisor = 16
	// sortDivisor is for the keys that one scan of an unordered table sorts at a time.
	sortDivisor = 128
	// windowDivisor is for each peer, both for mutations and for chunks.
	windowDivisor = 128
	// unsavedDivisor is for the changes of lazily synced tables. Beyond it, writers wait for the disk.
	unsavedDivisor = 64
	// cacheDivisor gives 64 MiB at the limit from which budgets have their full size.
	cacheDivisor = 128
)

// defaultLateBytes is the default of Config.LateBytes.
const defaultLateBytes = memlimit.FullLateBytes

// budget returns a part of the limit, but at most full. A limit below the least that users may set, which
// only tests have, counts as that.
func (sh *sharedState) budget(full, divisor int64) int64 {
	limit := sh.cfg.Memory.Bytes()
	if limit == 0 {
		return full
	}
	return min(full, max(limit, memlimit.MinBytes)/divisor)
}

// lateBytes returns the bound on overwritten values; see Config.LateBytes.
func (sh *sharedState) lateBytes() int64 {
	if sh.hasFixedLateBytes() {
		return sh.cfg.LateBytes
	}
	return sh.cfg.Memory.LateBytes()
}

func (sh *sharedState) hasFixedLateBytes() bool {
	return sh.cfg.FixLateBytes || sh.cfg.LateBytes != defaultLateBytes
}

// mergedBytes returns the bound on merged values, which by default has room for the given one.
func (sh *sharedState) mergedBytes(value []byte) int64 {
	if sh.hasFixedLateBytes() {
		return sh.cfg.LateBytes
	}
	return max(sh.lateBytes(), min((&mergedValue{value: value}).size(), defaultLateBytes))
}

func (sh *sharedState) windowLimit() int { return int(sh.budget(windowBytes, windowDivisor)) }

// isDiskBehind reports whether so many changes wait for the disk that no more may be put off.
func (sh *sharedState) isDiskBehind() bool {
	return sh.store.memory.unsaved.Load() > sh.budget(math.MaxInt64, unsavedDivisor)
}

// noteSaving counts a batch while it is being written. The disk makes a second copy of it.
func (sh *sharedState) noteSaving(changes []DiskChange) {
	var n int64
	for i := range changes {
		n += 2 * int64(len(changes[i].Key)+len(changes[i].Value))
	}
	sh.store.memory.saving.Store(n)
}

// applyBudgets bounds and counts the caches and queues.
func (c *Core) applyBudgets(tables []*table) {
	a := &c.shared.store.memory
	c.shared.store.backlog.setLimit(int(c.shared.budget(maxBacklog, backlogDivisor)))
	c.trimDotLogs(tables)
	sampled := c.trimViews(tables) + c.shared.journal.trim(int(c.shared.budget(maxJournalBytes, cacheDivisor))) + c.shared.store.mergedValues.size()
	sampled += c.countReplaySets()
	a.sampled.Store(sampled + int64(min(len(tables), freeTables))*tableBytes)
	queued := c.home.bytes + cap(c.repair.encoded)
	for _, t := range c.repair.incoming {
		if t.chunk != nil {
			queued += len(t.chunk.Answer)
		}
	}
	a.queued.Store(int64(queued))
}

// countReplaySets counts what a formerly standalone node has yet to replay as data, so that it takes only as
// much from its donor as fits beside that. It returns the size of the caches among them, which do not count:
// nothing evicts their keys, so they could keep the node from ever joining.
func (c *Core) countReplaySets() (cacheBytes int64) {
	var data int64
	count := func(t *table, parts []*partition) {
		sum := &data
		if t.evicts() {
			sum = &cacheBytes
		}
		for _, p := range parts {
			p.view(func(r *replica.Replica) { *sum += r.Memory().Data })
		}
	}
	for _, l := range c.boot.toReplay {
		if l.current != nil {
			count(l.current, l.parts)
		}
		for _, t := range l.tables {
			count(t, t.parts[:])
		}
	}
	c.shared.store.memory.toReplay.Store(data)
	return cacheBytes
}

// trimDotLogs bounds the dot logs of all tables together, which fill up while a member is down. The largest
// lose their oldest records, and that member then needs a full transfer of those partitions.
func (c *Core) trimDotLogs(tables []*table) {
	budget := c.shared.budget(math.MaxInt64, dotLogDivisor)
	if c.shared.store.memory.caches.Load() <= budget {
		return
	}
	var sizes []int64
	for _, t := range tables {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { sizes = append(sizes, r.LogBytes()) })
		}
	}
	share := shareOf(budget, sizes)
	for i, size := range sizes {
		if size > share {
			tables[i/Partitions].parts[i%Partitions].update(func(r *replica.Replica) { r.TrimLog(share) })
		}
	}
}

// trimViews bounds the cached views of all tables together, and returns their memory.
func (c *Core) trimViews(tables []*table) (left int64) {
	budget, sizes := c.shared.budget(math.MaxInt64, viewsDivisor), make([]int64, len(tables))
	for i, t := range tables {
		sizes[i] = t.views.trim(budget, true)
		left += sizes[i]
	}
	if left <= budget {
		return left
	}
	share, largest := shareOf(budget, sizes), slices.Index(sizes, slices.Max(sizes))
	left = 0
	for i, t := range tables {
		left += t.views.trim(share, i == largest)
	}
	return left
}

// minReservedBytes is the size below which the engine's work is not worth a reservation.
const minReservedBytes = 64 << 10

// release returns what was reserved, which may be nothing.
func (e *Engine) release(bytes int64) {
	if bytes > 0 {
		e.shared.cfg.Memory.Release(bytes)
	}
}

// keysToScan is table.keys, and reserves the memory in which the keys of an unordered table are sorted.
func (e *Engine) keysToScan(ctx context.Context, t *table, s backend.Selection) (_ iter.Seq[string], reserved int64, _ error) {
	if e.shared.cfg.Memory.Bytes() == 0 || s.Order == backend.AnyOrder && t.options.Type != kv.OrderedSet || t.parts[0].isOrdered() {
		return t.keys(s), 0, nil
	}
	const bytesPerKey = 2 * stringBytes
	keys, budget := t.keys(s), e.shared.budget(math.MaxInt64, sortDivisor)
	for _, p := range t.parts {
		reserved += bytesPerKey * int64(p.numKeys())
	}
	if reserved < minReservedBytes {
		return keys, 0, nil
	}
	if reserved > budget {
		keys, reserved = t.sortedInPasses(s.Range.After(s.Last, s.Order), s.Order, int(budget/bytesPerKey)), budget
	}
	if err := e.shared.cfg.Memory.Reserve(ctx, reserved); err != nil {
		return nil, 0, fmt.Errorf("sort the keys: %w", err)
	}
	return keys, reserved, nil
}

// countCopy counts the copy that a backup or a restore makes of a large entry, until it is released. It is
// not refused, since that would end the whole operation.
func (e *Engine) countCopy(entry *archive.Entry) (bytes int64) {
	if entry == nil {
		return 0
	}
	bytes = int64(entry.EditBytes())
	for i := range entry.Versions {
		bytes += int64(len(entry.Versions[i].Value))
	}
	if bytes < backend.RestoreBytes {
		return 0
	}
	e.shared.cfg.Memory.Force(bytes)
	return bytes
}

// planBytes returns the memory that a plan needs beside its handler's calls: the result so far, its base,
// and the results of the calls that the journal lists. It is 0 for a plan that is too small to matter.
func planBytes(numCalls int, versions []replica.Version) int64 {
	largest := 0
	for i := range versions {
		largest = max(largest, len(versions[i].Value))
	}
	n := min(numCalls-1, 2)*largest + min((numCalls-1)*largest, maxListedCallBytes)
	if n < minReservedBytes {
		return 0
	}
	return int64(n)
}
