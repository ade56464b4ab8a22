package changes

// Readers that want only some keys.
//
// If every change woke every reader, a write would cost time in proportion to the number of watchers,
// even of those that watch other keys. So a reader with a filter is parked when it has reached the end
// of the log, and a change wakes only the readers whose filter has its key.
//
// Invariant: no change since a reader was parked passes its filter. A parked reader therefore counts as
// being at the end of the log: it cannot be overrun, and holds no changes back. It is really moved there
// when its position is needed, and just before the change that wakes it.

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/sync/feed/summary"
)

// filter holds the readers that have one prefix, or counts the bookmarks that have it.
type filter struct {
	prefix string
	// parent has the longest other prefix with which this one begins. It may be nil.
	parent     *filter
	numReaders int
	// exact holds the parked readers that want only the prefix itself, and bySuffix the others.
	exact    readerSet
	bySuffix map[string]readerSet
	// suffixLengths has each length that a reader's suffix has had, once.
	suffixLengths []int
	// changedAt is set only for bookmarks.
	changedAt *[summary.HashRanges]uint64
}

type readerSet map[*Reader]struct{}

// Keys describes the keys that a reader wants: those with a prefix and a suffix, which may be empty, or
// with IsExact only the prefix itself.
type Keys struct {
	Prefix, Suffix string
	IsExact        bool
}

// filters is sorted by prefix.
type filters []*filter

// Narrow allows the reader to skip all other keys, although it may still return some. Call it at most
// once, before Next.
func (r *Reader) Narrow(wanted Keys) {
	if wanted.Prefix == "" && wanted.Suffix == "" {
		return
	}
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	r.filter, r.wanted = l.filters.add(wanted.Prefix), wanted
	if f := r.filter; !wanted.IsExact && !slices.Contains(f.suffixLengths, len(wanted.Suffix)) {
		f.suffixLengths = append(f.suffixLengths, len(wanted.Suffix))
	}
}

// AnyChange returns a channel that is closed when the reader's position may have changed, even by a key
// that it skips.
func (r *Reader) AnyChange() <-chan struct{} {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return r.log.wakeupLocked()
}

// parkLocked returns the channel on which a reader at the end of the log waits.
func (r *Reader) parkLocked() <-chan struct{} {
	if r.filter == nil {
		return r.log.wakeupLocked()
	}
	r.parked = make(chan struct{})
	r.peers()[r] = struct{}{}
	return r.parked
}

// peers returns the set in which the reader is parked.
func (r *Reader) peers() readerSet {
	f := r.filter
	if r.wanted.IsExact {
		return f.exact
	}
	if f.bySuffix[r.wanted.Suffix] == nil {
		f.bySuffix[r.wanted.Suffix] = readerSet{}
	}
	return f.bySuffix[r.wanted.Suffix]
}

// unparkLocked must be called before the log records the change that is its reason.
func (r *Reader) unparkLocked() {
	if r.parked == nil {
		return
	}
	r.moveToEndLocked()
	delete(r.peers(), r)
	close(r.parked)
	r.parked = nil
}

// unfilterLocked removes a reader that is being closed from its filter.
func (r *Reader) unfilterLocked() {
	if r.filter == nil {
		return
	}
	if r.unparkLocked(); len(r.filter.bySuffix[r.wanted.Suffix]) == 0 {
		delete(r.filter.bySuffix, r.wanted.Suffix)
	}
	r.log.filters.remove(r.filter)
	r.filter = nil
}

// unparkForLocked unparks the readers that want a key.
func (l *Log) unparkForLocked(key string) {
	if len(l.filters) == 0 {
		return
	}
	for f := l.filters.longest(key); f != nil; f = f.parent {
		if len(f.prefix) == len(key) {
			unparkAllLocked(f.exact)
		}
		for _, length := range f.suffixLengths {
			if length <= len(key) {
				unparkAllLocked(f.bySuffix[key[len(key)-length:]])
			}
		}
	}
}

// wakeAllLocked also wakes the parked readers, and outdates all bookmarks.
func (l *Log) wakeAllLocked() {
	l.bookmarked = nil
	for _, f := range l.filters {
		unparkAllLocked(f.exact)
		for _, readers := range f.bySuffix {
			unparkAllLocked(readers)
		}
	}
	l.wakeLocked()
}

func unparkAllLocked(readers readerSet) {
	if len(readers) == 0 {
		return // even a range over an empty map takes time
	}
	for r := range readers {
		r.unparkLocked()
	}
}

// after returns the index of the first prefix that is greater than key.
func (all filters) after(key string) int {
	low, high := 0, len(all)
	for low < high {
		if middle := (low + high) / 2; all[middle].prefix <= key {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// longest returns the filter with the longest prefix of key, or nil. Whatever sorts between a key and
// a prefix of it has that prefix too, so it is the key's predecessor or one of that one's parents.
func (all filters) longest(key string) *filter {
	i := all.after(key)
	if i == 0 {
		return nil
	}
	f := all[i-1]
	for f != nil && !strings.HasPrefix(key, f.prefix) {
		f = f.parent
	}
	return f
}

func (all *filters) add(prefix string) *filter {
	f := all.longest(prefix)
	if f == nil || f.prefix != prefix {
		f = &filter{prefix: prefix, parent: f, exact: readerSet{}, bySuffix: map[string]readerSet{}}
		all.replaceParent(prefix, f.parent, f)
		*all = slices.Insert(*all, all.after(prefix), f)
	}
	f.numReaders++
	return f
}

func (all *filters) remove(f *filter) {
	if f.numReaders--; f.numReaders > 0 {
		return
	}
	all.replaceParent(f.prefix, f, f.parent)
	i := all.after(f.prefix)
	if *all = slices.Delete(*all, i-1, i); len(*all) == 0 {
		*all = nil
	}
}

// replaceParent changes the parent of the longer prefixes that begin with prefix.
func (all filters) replaceParent(prefix string, from, to *filter) {
	for _, f := range all[all.after(prefix):] {
		if !strings.HasPrefix(f.prefix, prefix) {
			return
		}
		if f.parent == from {
			f.parent = to
		}
	}
}
