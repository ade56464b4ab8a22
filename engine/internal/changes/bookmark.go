package changes

// Bookmarks, for caches of what has been computed from the keys of some prefixes.
//
// A reader would keep records in the log, and could be overrun by the changes of other keys. A bookmark takes
// constant memory for any time, but tells only roughly what has changed: each bookmarked prefix has the number
// of the last change in each range of its keys' hashes.

import (
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/sync/feed/summary"
)

// bookmarked holds the prefixes of a log's bookmarks. It does not refer to the log, so a bookmark does not keep a
// dropped table in memory. A log abandons it when any key may have changed.
type bookmarked struct {
	mu         sync.Mutex // guards the fields below; taken after Log.mu
	filters    filters
	numChanges atomic.Uint64 // may be read without the lock
}

// bookmark implements summary.Bookmark.
type bookmark struct {
	owner   *bookmarked
	filters []*filter
	at      uint64
}

// Bookmark returns a bookmark at the present. Changes are tracked until it is closed.
func (l *Log) Bookmark(prefixes ...string) summary.Bookmark {
	b := &bookmark{owner: l.currentBookmarked()}
	b.at = b.owner.numChanges.Load()
	for _, prefix := range prefixes { // there may be thousands, so writers get the lock in between
		b.filters = append(b.filters, b.owner.add(prefix))
	}
	return b
}

func (l *Log) currentBookmarked() *bookmarked {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bookmarked == nil {
		l.bookmarked = &bookmarked{}
	}
	return l.bookmarked
}

// ChangedSince ignores the changes that Rejudge announces.
func (b *bookmark) ChangedSince(other summary.Bookmark) (isChanged [summary.HashRanges]bool) {
	earlier := other.(*bookmark)
	b.owner.mu.Lock()
	defer b.owner.mu.Unlock()
	for _, f := range b.filters {
		for i, at := range f.changedAt {
			if at > earlier.at || b.owner != earlier.owner {
				isChanged[i] = true
			}
		}
	}
	return isChanged
}

// Close releases the bookmark.
func (b *bookmark) Close() {
	for _, f := range b.filters {
		b.owner.remove(f)
	}
	b.filters = nil
}

func (all *bookmarked) add(prefix string) *filter {
	all.mu.Lock()
	defer all.mu.Unlock()
	f := all.filters.add(prefix)
	if f.changedAt == nil {
		f.changedAt = new([summary.HashRanges]uint64)
	}
	return f
}

func (all *bookmarked) remove(f *filter) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.filters.remove(f)
}

func (all *bookmarked) noteChange(key string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	number := all.numChanges.Add(1)
	for f := all.filters.longest(key); f != nil; f = f.parent {
		f.changedAt[xxh3.HashString(key)>>(64-summary.HashRangeBits)] = number
	}
}
