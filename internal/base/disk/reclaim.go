package disk

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Deleted data takes space until a compaction merges it with its tombstone, and Pebble flushes and
// compacts only when new writes push it to. It also keeps old write-ahead logs for reuse. An idle
// store would therefore never shrink, so the reclaimer does that work after deletions:
//
//  1. It flushes the memtable, and removes the old logs if the store is quiet.
//  2. It divides the key space into regions, one for each file of the lowest level, and estimates
//     the garbage in each from Pebble's table statistics and from the deletions that it has seen.
//  3. It compacts the regions that are worth it, one at a time, so that little free space is needed.
//  4. It has the blob files rewritten in which that leaves garbage (blobs.go).

const (
	// reclaimInterval is the time between checks of the store.
	reclaimInterval = 5 * time.Second
	// maxPostponed is how many checks the reclaimer waits for a busy store to become quiet.
	maxPostponed = 8
	// quietBytes is the most that a quiet store commits between two checks.
	quietBytes = 1 << 20
	// maxDeletions bounds the deleted keys and ranges that are remembered. Pebble's statistics cover
	// the others, but assume that each deleted value has the average size.
	maxDeletions = 1024
	// minDeletionBytes is the size from which a deletion counts: estimates include whole blocks.
	minDeletionBytes = 32 << 10
	// A region is compacted once its garbage reaches both minGarbageBytes and 1/garbageShare of its
	// size.
	minGarbageBytes = 256 << 10
	garbageShare    = 8
)

// activity is what has been committed since the reclaimer last took it.
type activity struct {
	bytes, numDeletions int
	deletions           []Span
}

func (a activity) isLarge() bool { return a.bytes >= quietBytes || a.numDeletions >= maxDeletions }

// reclaimer returns the space of deleted data to the file system.
type reclaimer struct {
	db          *pebble.DB
	files       vfs.FS
	dir         string
	space       *spaceMonitor
	bufferBytes uint64
	report      func(Notice)
	sweeper     sweeper

	// Only run uses the next three fields. lastBytes is pending.bytes at the last check, and
	// numPostponed counts the checks that were skipped because the store was busy.
	lastBytes, numPostponed int
	// numRechecks is the number of further checks that look for garbage. One is not enough, because
	// Pebble computes the statistics of a new table in the background.
	numRechecks int

	mu      sync.Mutex // guards pending
	pending activity
}

// note describes a batch. Call it before the commit, after which the batch may be empty.
func (r *reclaimer) note(b *pebble.Batch, numDeletions int) activity {
	a := activity{bytes: b.Len(), numDeletions: numDeletions}
	mayLeaveBlobGarbage := numDeletions > 0 && r.sweeper.policy.isChecked.Load()
	if mayLeaveBlobGarbage && r.deletesLargeRange(b) {
		r.sweeper.hasDeletedRange.Store(true)
	}
	r.mu.Lock()
	wanted := min(numDeletions, maxDeletions-len(r.pending.deletions))
	r.mu.Unlock()
	for changes := b.Reader(); len(a.deletions) < wanted; {
		kind, key, end, ok, _ := changes.Next()
		switch {
		case !ok:
			return a
		case kind == pebble.InternalKeyKindDelete:
			a.deletions = append(a.deletions, Span{From: bytes.Clone(key), To: after(key)})
		case kind == pebble.InternalKeyKindRangeDelete:
			a.deletions = append(a.deletions, Span{From: bytes.Clone(key), To: bytes.Clone(end)})
		}
	}
	return a
}

// deletesLargeRange tells the drop of a table from its creation, which clears an empty range.
func (r *reclaimer) deletesLargeRange(b *pebble.Batch) bool {
	var size uint64
	for changes := b.Reader(); size < minGarbageBytes; {
		kind, key, end, ok, _ := changes.Next()
		if !ok {
			return false
		}
		if kind == pebble.InternalKeyKindRangeDelete {
			size += r.size(Span{From: key, To: end})
		}
	}
	return true
}

// add records a batch once it is committed, so that the next flush includes it.
func (r *reclaimer) add(a activity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending.bytes += a.bytes
	r.pending.numDeletions += a.numDeletions
	r.pending.deletions = append(r.pending.deletions, a.deletions...)
}

// run checks the store until ctx is done. Like any writer, it blocks forever if the disk fails.
func (r *reclaimer) run(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	r.numRechecks = maxPostponed // an earlier process may have left garbage
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// Corruption is reported by the event listener.
		if err := r.check(ctx); err != nil && ctx.Err() == nil && !isCorruption(err) {
			r.report(Notice{Text: backgroundFailed, Err: err})
		}
	}
}

func (r *reclaimer) check(ctx context.Context) error {
	a, isQuiet := r.take()
	// Pebble looks for blob files to rewrite only after a flush or a compaction.
	hasStartedSweep := r.maybeStartSweep()
	if hasStartedSweep || r.isWorthAFlush(a) {
		if err := r.flush(ctx, isQuiet); err != nil {
			return err
		}
		r.numRechecks = maxPostponed
		// Pebble allocates the space of a new log at its second write. Options.GraceBytes relies on
		// that space.
		if err := errors.Join(r.db.LogData(nil, pebble.Sync), r.db.LogData(nil, pebble.Sync)); err != nil {
			return err
		}
	}
	if r.numRechecks == 0 || !isQuiet && a.numDeletions == 0 {
		return nil
	}
	r.numRechecks--
	return r.compact(ctx, a.deletions)
}

func (r *reclaimer) maybeStartSweep() bool {
	free := r.space.free()
	hasRoom := free >= max(r.space.reserve, 3*r.bufferBytes) // for a flush, a log and a blob file
	return hasRoom && r.sweeper.policy.isChecked.Load() && r.sweeper.maybeStart(r.db, free)
}

// take returns the pending activity if it has deletions and it is time to act on them, and the zero
// activity if not. isQuiet reports that less than quietBytes were committed since the last check.
func (r *reclaimer) take() (a activity, isQuiet bool) {
	free := r.space.free()
	r.mu.Lock()
	defer r.mu.Unlock()
	isQuiet = r.pending.bytes-r.lastBytes < quietBytes
	r.lastBytes = r.pending.bytes
	// A flush writes a table and preallocates a log. Without room for these the store would fail.
	if r.pending.numDeletions == 0 || free < r.bufferBytes*5/4+min(uint64(r.pending.bytes), r.bufferBytes) {
		return a, isQuiet
	}
	if r.numPostponed++; !isQuiet && r.numPostponed < maxPostponed {
		return a, isQuiet
	}
	a = r.pending
	r.pending.deletions, r.numPostponed = nil, 0
	if a.isLarge() { // small activity keeps accumulating
		r.pending, r.lastBytes = activity{}, 0
	}
	return a, isQuiet
}

// isWorthAFlush keeps a trickle of small deletions from creating a new table at every check.
func (r *reclaimer) isWorthAFlush(a activity) bool {
	return a.isLarge() || slices.ContainsFunc(a.deletions, func(s Span) bool { return r.size(s) >= minDeletionBytes })
}

// flush writes the memtable to a table. To drop the old logs takes two flushes: the log that the
// first one starts may reuse a large file.
func (r *reclaimer) flush(ctx context.Context, dropLogs bool) error {
	for range 2 {
		names, err := r.files.List(r.dir)
		if err != nil {
			return err
		}
		flushed, err := r.db.AsyncFlush()
		if err != nil {
			return err
		}
		select {
		case <-flushed:
		case <-ctx.Done():
			return ctx.Err()
		}
		if !dropLogs {
			return nil
		}
		for _, name := range names { // all that these logs hold is in tables now
			if filepath.Ext(name) == logSuffix {
				_ = r.files.Remove(filepath.Join(r.dir, name)) // Pebble may have been quicker
			}
		}
	}
	return nil
}

// compact compacts the regions with much garbage, if there is room for the rest of their data.
func (r *reclaimer) compact(ctx context.Context, deletions []Span) error {
	levels, err := r.db.SSTables()
	if err != nil {
		return err
	}
	all := regionsOf(levels)
	for _, s := range deletions {
		if size := r.size(s); size >= minDeletionBytes {
			r.spread(all, s, size)
		}
	}
	for _, t := range slices.Concat(levels...) {
		r.spread(all, boundsOf(t), t.TableStats.PointDeletionsBytesEstimate+t.TableStats.RangeDeletionsBytesEstimate)
	}
	for _, g := range all {
		if g.garbage < minGarbageBytes {
			continue
		}
		size := r.size(g.Span)
		if g.garbage < size/garbageShare {
			continue
		}
		if live := size - min(size, g.garbage); live > 0 && r.space.free() < live+r.space.reserve {
			r.numRechecks = max(r.numRechecks, 1)
			continue
		}
		err = errors.Join(err, r.db.Compact(ctx, g.From, g.To, false))
	}
	return err
}

// region is a part of the key space, with the estimated bytes of deleted data in it.
type region struct {
	Span

	garbage uint64
}

// regionsOf divides the keys of all tables where the tables of the lowest level end.
func regionsOf(levels [][]pebble.SSTableInfo) (all []region) {
	tables := slices.Concat(levels...)
	if len(tables) == 0 {
		return nil
	}
	whole := boundsOf(tables[0])
	for _, t := range tables {
		whole = Span{From: minKey(whole.From, t.Smallest.UserKey), To: maxKey(whole.To, t.Largest.UserKey)}
	}
	from := whole.From
	for _, t := range levels[len(levels)-1] {
		if end := t.Largest.UserKey; bytes.Compare(from, end) < 0 && bytes.Compare(end, whole.To) < 0 {
			all = append(all, region{From: from, To: end})
			from = after(end)
		}
	}
	return append(all, region{From: from, To: after(whole.To)})
}

// spread attributes the garbage in a span to the regions, by their share of the data in the span.
func (r *reclaimer) spread(all []region, s Span, garbage uint64) {
	if garbage == 0 {
		return
	}
	perByte := float64(garbage) / float64(max(r.size(s), 1))
	first := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].To, s.From) >= 0 })
	for i := first; i < len(all) && bytes.Compare(all[i].From, s.To) <= 0; i++ {
		shared := Span{From: maxKey(s.From, all[i].From), To: minKey(s.To, all[i].To)}
		all[i].garbage += uint64(perByte * float64(r.size(shared)))
	}
}

// size estimates the bytes in tables from one key to another. Pebble includes both ends here and
// in compactions, so a span that ends just after a key covers that key.
func (r *reclaimer) size(s Span) uint64 {
	size, _ := r.db.EstimateDiskUsage(s.From, s.To) // it fails only for ends in the wrong order
	return size
}

func boundsOf(t pebble.SSTableInfo) Span {
	return Span{From: t.Smallest.UserKey, To: t.Largest.UserKey}
}

func minKey(a, b []byte) []byte { return slices.MinFunc([][]byte{a, b}, bytes.Compare) }
func maxKey(a, b []byte) []byte { return slices.MaxFunc([][]byte{a, b}, bytes.Compare) }
