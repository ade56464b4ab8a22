package merge

import (
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// A store remembers the values that were recently overwritten, because they are the bases of late writes.

// overwritten is the value of a version that has been replaced.
type overwritten struct {
	key   uint64 // a hash, since the name may be borrowed
	dot   clock.Dot
	value []byte
}

// size includes the header and the key that share the value's allocation.
func (o overwritten) size() int64 { return 128 + int64(len(o.value)) }

// NoteOverwritten remembers the value of a version that has been replaced. It is not copied.
func (s *Store) NoteOverwritten(key string, d clock.Dot, value []byte) {
	s.overwritten.push(overwritten{xxh3.HashString(key), d, value})
}

// indexOfOverwritten returns -1 if the version is not there. It searches from the newest value on. That is rare
// enough not to pay for an index, which every write would have to maintain.
func (s *Store) indexOfOverwritten(key string, d clock.Dot) int {
	for i, o := range slices.Backward(s.overwritten.items) {
		if o.dot == d && o.key == xxh3.HashString(key) {
			return i
		}
	}
	return -1
}

func (s *Store) findOverwritten(key string, d clock.Dot) (Value, bool) {
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return Value{Bytes: s.overwritten.items[i].value}, true
	}
	return Value{}, false
}

// overwrittenAfter returns a time that is no later than that at which a version was replaced.
func (s *Store) overwrittenAfter(key string, d clock.Dot) (time int64, isKnown bool) {
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.addedAfter(i), true
	}
	return 0, false
}

// OverwrittenBytes returns the approximate memory of the overwritten values.
func (s *Store) OverwrittenBytes() int64 { return s.overwritten.bytes }

// ForgetOverwritten drops the values that were overwritten before the given time, and the oldest
// beyond maxBytes. The times are on the clock of ForgetIDs.
func (s *Store) ForgetOverwritten(now, before, maxBytes int64) {
	s.overwritten.forget(now, before, maxBytes, nil)
}
