package merge

import (
	"math"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// A store remembers the values that were recently overwritten, because they are the bases of late writes.
//
// A large one is kept as a patch against its successor. That is either a current version, or has been overwritten
// later, and so stays in the queue for longer. To keep these chains short, some values are kept whole.

// overwritten is the value of a version that has been replaced.
type overwritten struct {
	key   uint64 // a hash, since the name may be borrowed
	dot   clock.Dot
	stamp clock.Timestamp
	value []byte
	// notes are the source of patches between nodes.
	notes Notes
	// created is the creation time of the value.
	created erasure.Time
	// source is nil unless value is a patch, and then names the version from which it was made.
	source *clock.Dot
	// last is nil unless the value was the last before a delete or an erasure.
	last *lastValue
	// deleted is 0, or the time of the delete that has left the key without a value.
	deleted clock.Timestamp
	// deleteStamp is the timestamp of that delete. It is also set if the key's next creation has arrived together with it.
	deleteStamp clock.Timestamp
}

type lastValue struct {
	// key lets the erasure of a prefix find the value.
	key string
	// deleter is the Writer of the delete, or "".
	deleter string
}

// size includes the header and the key that share the value's allocation.
func (o overwritten) size() int64 {
	if o.last != nil {
		return 144 + int64(len(o.value)+len(o.notes)+len(o.last.key)+len(o.last.deleter))
	}
	return 144 + int64(len(o.value)+len(o.notes))
}

// NoteOverwritten remembers a version that has been replaced, without copying its value. next is the key's
// newest version with a value from now on, or the zero Version.
func (s *Store) NoteOverwritten(key string, v, next Version) {
	o := overwritten{key: xxh3.HashString(key), dot: v.Dot, stamp: v.Stamp, value: v.Value.Bytes, created: ProvenanceOf(v).Created()}
	o.notes = NotesOf(v)
	if v.Value.isLarge() && !endsChain(v.Dot) {
		if p := patch.Make(next.Value.Bytes, o.value, patch.XXH3); p != nil {
			o.value, o.source = p, new(next.Dot)
			o.notes = Notes(strings.Clone(string(o.notes))) // they may share their memory with the whole value
		}
	}
	if next.Dot.IsZero() || ProvenanceOf(next) != ProvenanceOf(v) {
		o.last = &lastValue{key: strings.Clone(key)}
	}
	s.overwritten.push(o)
}

// NoteDeleted says that the value of the last call of NoteOverwritten was replaced by a delete.
func (s *Store) NoteDeleted(deletion Version) {
	if items := s.overwritten.items; len(items) > 0 {
		o := &items[len(items)-1]
		s.overwritten.bytes -= o.size()
		o.deleted, o.deleteStamp = deletion.Time(), deletion.Stamp
		if o.last != nil {
			o.last.deleter = strings.Clone(deletion.Author.Writer())
		}
		s.overwritten.bytes += o.size()
		s.latestDelete = max(s.latestDelete, deletion.Stamp)
	}
}

const numRecentOverwrites = 256

// StampOfFutureDelete returns 0, or the timestamp of a key's last delete if a faster clock may have put that after now.
func (s *Store) StampOfFutureDelete(key string, now clock.Timestamp) clock.Timestamp {
	if s.latestDelete < now {
		return 0
	}
	// Clocks are often a few milliseconds apart, and most new keys are not found. A delete of those milliseconds is near the end.
	items := s.overwritten.items
	if isWithinDrift := s.latestDelete.Time().Sub(now.Time()) < clock.MaxDrift; isWithinDrift {
		items = items[max(len(items)-numRecentOverwrites, 0):]
	}
	o, _ := lastOfKey(items, key)
	return o.deleteStamp
}

// LastOverwritten returns the newest replaced value of a key that the store remembers. deleted is 0 unless NoteDeleted was
// called for it.
func (s *Store) LastOverwritten(key string) (_ clock.Dot, deleted clock.Timestamp, ok bool) {
	o, ok := lastOfKey(s.overwritten.items, key)
	return o.dot, o.deleted, ok
}

// LastDeleter returns who has deleted the value of LastOverwritten, or nil.
func (s *Store) LastDeleter(key string) *Metadata {
	if o, _ := lastOfKey(s.overwritten.items, key); o.last != nil && o.last.deleter != "" {
		return AuthorOfWriter(o.last.deleter)
	}
	return nil
}

func lastOfKey(items []overwritten, key string) (_ overwritten, ok bool) {
	hash := xxh3.HashString(key)
	for i := len(items) - 1; i >= 0; i-- {
		if o := &items[i]; o.key == hash {
			return *o, true
		}
	}
	return overwritten{}, false
}

// endsChain is true of one in 64 writes. It hashes the counter, since a key may get every nth one.
func endsChain(d clock.Dot) bool { return d.Counter*0x9e3779b97f4a7c15>>(64-6) == 0 }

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

// CreationOf returns the creation time of the value that a write has stored, or 0 if that is no longer known.
func (s *Store) CreationOf(key string, d clock.Dot) erasure.Time {
	if r := s.histories[key].find(d); r != nil && r.Value.Kind == Present {
		return ProvenanceOf(r.Version).Created()
	}
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.items[i].created
	}
	return 0
}

// findOverwritten returns the value of a replaced version. current are the key's versions.
func (s *Store) findOverwritten(key string, current []Version, d clock.Dot) (Value, bool) {
	i := s.indexOfOverwritten(key, d)
	if i < 0 {
		return Value{}, false
	}
	var patches [][]byte
	hash := s.overwritten.items[i].key
	for _, o := range s.overwritten.items[i:] {
		if o.dot != d || o.key != hash {
			continue
		}
		if o.source == nil {
			return applyNewestFirst(o.value, patches)
		}
		patches, d = append(patches, o.value), *o.source
		if at := slices.IndexFunc(current, func(v Version) bool { return v.Dot == d }); at >= 0 {
			return applyNewestFirst(current[at].Value.Bytes, patches)
		}
	}
	return Value{}, false // the successor was erased, or was replaced while the table had another mode
}

// applyNewestFirst applies a chain of patches, which is given oldest first, and may be empty.
func applyNewestFirst(source []byte, patches [][]byte) (Value, bool) {
	if len(patches) == 0 {
		return Value{Bytes: source}, true
	}
	slices.Reverse(patches)
	value, err := patch.ApplyChain(source, patches, math.MaxInt)
	return Value{Bytes: value}, err == nil
}

// isCompleteSinceOverwritten reports whether a version is known to have been replaced after the last gap in the ID
// log. Their order is exact, since their times may be the same.
func (s *Store) isCompleteSinceOverwritten(key string, d clock.Dot) bool {
	q, i := &s.overwritten, s.indexOfOverwritten(key, d)
	if i < 0 {
		return false
	}
	position := q.numPushed - uint64(len(q.items)-i)
	return position >= s.ids.overwrittenAtGap && s.ids.aged.isBefore(q.addedAfter(i))
}

// OverwrittenBytes returns the approximate memory of the overwritten values.
func (s *Store) OverwrittenBytes() int64 { return s.overwritten.bytes }

// ForgetOverwritten drops the oldest values beyond maxBytes. now is on the clock of ForgetIDs.
func (s *Store) ForgetOverwritten(now, maxBytes int64) {
	s.overwritten.forget(now, math.MinInt64, maxBytes, nil)
}
