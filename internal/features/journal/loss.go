package journal

import (
	"fmt"
	"time"

	"github.com/zeebo/xxh3"
)

// The log remembers which entries with overlaps it has evicted. Such an entry is added again whenever its
// conflict is read while it is open. It must not evict others then, since those of overwritten conflicts
// cannot be computed again. So it is a spare, which has memory of its own, unless the files are half empty.

const (
	// maxRemembered is the number of evicted entries in each of two generations. One takes about 50 bytes.
	maxRemembered = 1 << 16
	// maxSpareBytes bounds the spares. The newest stays however large it is.
	maxSpareBytes = 16 << 20
	// evictionInterval is the least time between calls of Config.OnEvicted.
	evictionInterval = time.Minute
)

// evictions is what the log knows about evicted entries with overlaps. Log.mu guards it.
type evictions struct {
	// recent and earlier have the positions of the entries, by evictionKey.
	recent, earlier map[uint64]int64
	total, reported uint64
	reportedAt      time.Time
	spares          []*item // oldest first
	spareBytes      int64
}

func evictionKey(h Head) uint64 { return xxh3.HashStringSeed(h.ID, h.Handler) }

func (e *evictions) find(h Head) (position int64, ok bool) {
	if position, ok = e.recent[evictionKey(h)]; !ok {
		position, ok = e.earlier[evictionKey(h)]
	}
	return position, ok
}

// evictLocked takes an item out of the index for lack of room, or for its age.
func (l *Log) evictLocked(it *item) {
	if e := &l.evictions; it.Rank > Plain && l.byID[it.ID] == it {
		if e.recent == nil || int64(len(e.recent)) >= l.cfg.Memory.Scale(maxRemembered) {
			e.recent, e.earlier = map[uint64]int64{}, e.recent
		}
		e.recent[evictionKey(it.Head)] = it.Position
		e.total++
	}
	l.unindexLocked(it)
}

func (l *Log) evictSegmentsLocked(goes func(*segment) bool) {
	l.removeSegmentsLocked(func(s *segment) bool {
		if !goes(s) {
			return false
		}
		for _, it := range s.items {
			l.evictLocked(it)
		}
		return true
	})
}

// Evicted returns the position of the entry with the ID and the handler of h, if this process has evicted it
// and still remembers that.
func (l *Log) Evicted(h Head) (position int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.evictions.find(h)
}

// NumEvicted counts the entries with overlaps that were evicted, for lack of room or for their age.
func (l *Log) NumEvicted() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.evictions.total
}

// addSpare takes an item if it must be a spare.
func (l *Log) addSpare(it *item) (isSpare bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.evictions
	if _, wasEvicted := e.find(it.Head); !wasEvicted {
		return false
	}
	if u := l.usageLocked(); it.wantsFile && l.fits(usage{bytes: 2 * (u.bytes + it.sizes.total()), indexBytes: 2 * u.indexBytes}) {
		return false
	}
	if l.indexLocked(it) {
		e.spares, e.spareBytes = append(e.spares, it), e.spareBytes+it.memoryBytes()
	}
	for len(e.spares) > 1 && e.spareBytes > l.cfg.Memory.Scale(maxSpareBytes) {
		l.removeOldestSpareLocked()
	}
	return true
}

func (l *Log) removeOldestSpareLocked() {
	e := &l.evictions
	oldest := e.spares[0]
	e.spares[0], e.spares, e.spareBytes = nil, e.spares[1:], e.spareBytes-oldest.memoryBytes()
	l.unindexLocked(oldest)
}

func (l *Log) removeSparesLocked(goes func(*item) bool) {
	e := &l.evictions
	var kept []*item
	for _, it := range e.spares {
		if !goes(it) {
			kept = append(kept, it)
			continue
		}
		e.spareBytes -= it.memoryBytes()
		l.unindexLocked(it)
	}
	e.spares = kept
}

// reportEvictions calls Config.OnEvicted if that is due. No lock may be held.
func (l *Log) reportEvictions() {
	l.mu.Lock()
	e, now := &l.evictions, l.cfg.Now()
	n := e.total - e.reported
	isDue := n > 0 && now.Sub(e.reportedAt).Abs() >= evictionInterval
	if isDue {
		e.reported, e.reportedAt = e.total, now
	}
	l.mu.Unlock()
	if isDue && l.cfg.OnEvicted != nil {
		l.cfg.OnEvicted(n)
	}
}

// waiting counts the entries that belong in files and are only in memory, and returns why writing fails.
func (l *Log) waiting() (n int, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, it := range l.inMemory {
		if it.wantsFile && it.segment == nil && l.byID[it.ID] == it {
			n++
		}
	}
	return n, l.failure
}

// Problem is nil unless entries with overlaps are waiting because writing fails, or erased ones
// cannot be removed from a file.
func (l *Log) Problem() error {
	n, err := l.waiting()
	if n == 0 || err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.eraseFailure
	}
	return fmt.Errorf("the conflict journal cannot write to %s, and a stop would lose %d of its entries: free space, or fix the permissions: %w", l.cfg.Dir, n, err)
}

// Close makes a last attempt to write what is waiting, and reports what is lost.
func (l *Log) Close() {
	l.filesMu.Lock()
	if !l.files.retryAt.IsZero() {
		l.files.retryAt = l.cfg.Now()
	}
	l.filesMu.Unlock()
	l.Maintain()
	if n, _ := l.waiting(); n > 0 {
		l.cfg.Report(fmt.Errorf("the conflict journal loses %d of its entries with overlaps, which it could not write to %s; other members may have them", n, l.cfg.Dir))
	}
}
