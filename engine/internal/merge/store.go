package merge

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Store holds the histories of one partition's keys, its log of write IDs, and the values that were
// recently overwritten. The zero Store is ready to use. Methods that do not change it may run
// concurrently.
type Store struct {
	// KeyBytes bounds the history of one key, beyond its siblings' values. Zero means DefaultKeyBytes,
	// or more for large values; see valueBytes.
	KeyBytes int64

	histories map[string]*history
	peak      int                 // the most histories since the map was made, since Go maps do not shrink
	writers   map[clock.Actor]int // number of records by the actor of their dot
	bytes     int64
	meter     Meter // nil if there is none
	// dirty maps the dots of the records that have changed since TakeChanges to their keys. It is nil
	// while changes are not tracked.
	dirty map[clock.Dot]string
	// deferred lists further changes, which have to wait for later calls of TakeChanges.
	deferred []Change

	view View
	// viewNumber counts the changes of view. The records' notes from an earlier view are void.
	viewNumber uint32
	// isCaughtUp is set once everything has arrived that the present members had when the view began.
	// caughtUpAt is the version vector at that time. It covers all that the two sides of a split share.
	isCaughtUp bool
	caughtUpAt Vector
	isUnsynced bool
	// outdated is nil unless the replica is unsynced and not empty. It is then the version vector of its start.
	outdated Vector
	// due queues the histories that have a record which is not shared yet. unvisited is how many of
	// them Collect has not seen since more became stable.
	due       []*history
	unvisited int
	isUrgent  bool
	scratch   []*Record
	// mayNeedRebase is set if a history with large values has changed since Rebase has last visited all.
	mayNeedRebase bool

	ids         idLog
	numGaps     uint64
	overwritten timedQueue[overwritten]
	// latestDelete is the newest timestamp that NoteDeleted was given.
	latestDelete clock.Timestamp
}

// DefaultKeyBytes is the default bound on the history of one key.
const DefaultKeyBytes = 32 << 20

// Len returns the number of keys that have records.
func (s *Store) Len() int { return len(s.histories) }

// Bytes returns the approximate memory of all records and their values, without the large values of current versions.
func (s *Store) Bytes() int64 { return s.bytes }

// Has reports whether a key has any record.
func (s *Store) Has(key string) bool { return len(s.histories) > 0 && s.histories[key] != nil }

// HasRecord reports whether a write to the key has a record other than a placeholder.
func (s *Store) HasRecord(key string, d clock.Dot) bool {
	r := s.histories[key].find(d)
	return r != nil && !r.IsPlaceholder
}

// HasRecordOrPlaceholder reports whether a write to the key has a record, which may be a placeholder.
func (s *Store) HasRecordOrPlaceholder(key string, d clock.Dot) bool {
	return s.histories[key].find(d) != nil
}

// HasRecordsBy reports whether any record has a dot of the actor.
func (s *Store) HasRecordsBy(a clock.Actor) bool { return s.writers[a] > 0 }

// Needs reports whether any record has a dot of the actor, or one as a parent. Such an actor must not
// be retired. Its edits would then count as contained in every version, so a merge that has failed
// for lack of their records would succeed without them.
func (s *Store) Needs(a clock.Actor) bool {
	if s.HasRecordsBy(a) {
		return true
	}
	isOfActor := func(d clock.Dot) bool { return d.Actor == a }
	for _, h := range s.histories {
		if slices.ContainsFunc(h.records, func(r *Record) bool { return slices.ContainsFunc(r.Parents, isOfActor) }) {
			return true
		}
	}
	return false
}

// Recorded returns the versions that these writes have made, as far as their records have them.
func (s *Store) Recorded(key string, writes []clock.Dot) (out []Version) {
	for _, d := range writes {
		if r := s.histories[key].find(d); r != nil && r.Value.Kind != Missing {
			out = append(out, r.whole())
		}
	}
	return out
}

// Writes returns the writes to a key that have a record, without their values.
func (s *Store) Writes(key string) (out []Version) {
	for _, r := range s.histories[key].all() {
		out = append(out, Version{Dot: r.Dot, Stamp: r.Stamp, Author: r.Author})
	}
	return out
}

// ValueOf returns the value that a write has stored, if it is still known. current are the key's
// versions.
func (s *Store) ValueOf(key string, current []Version, d clock.Dot) (Value, bool) {
	for _, v := range current {
		if v.Dot == d {
			return asBase(v.Value), true
		}
	}
	if v, ok := s.histories[key].valueOf(d); ok {
		return asBase(v.whole()), true
	}
	return s.findOverwritten(key, current, d)
}

// Receive adds a peer's records of a key, and copies what it keeps of them. before and after are the
// key's versions before and after the peer's object was merged.
func (s *Store) Receive(key string, records []Record, before, after []Version) {
	for i := range records {
		arrived := &records[i]
		if held := s.histories[key].find(arrived.Dot); held != nil {
			s.complete(key, held, arrived)
			continue
		}
		r := *arrived
		// The record of a current version shares its value with the replica. But the replica stores an expiry as an
		// ordinary tombstone, and with that as the record's value, a handler would see a delete that nobody has made.
		if at := slices.IndexFunc(after, func(v Version) bool { return v.Dot == r.Dot }); at >= 0 && r.Value.Kind != Expired {
			r.Value = after[at].Value
		} else {
			r.Value = r.Value.cloned()
		}
		r.Base = arrived.Base.cloned()
		if r.BaseIsParent && r.Base.Kind == Missing { // the sender expects this node to have it
			if base, ok := s.ValueOf(key, before, r.Parents[0]); ok {
				r.Base = base
			}
		}
		s.add(key, &r)
	}
	if h := s.histories[key]; h != nil {
		s.noteDeletesBetween(h, before, after)
		s.fillBases(h)
		s.compact(h, after)
		s.limit(h, after, s.valueBytes(h, after))
	}
}

// complete adds to a record what another copy of it has.
func (s *Store) complete(key string, held, arrived *Record) {
	was := *held
	if held.IsPlaceholder && !arrived.IsPlaceholder {
		// This node had collected the record, and a member that still had it has sent it.
		*held = *new(storedRecord).set(arrived)
		held.Value, held.Base = was.Value, arrived.Base.cloned()
	}
	// A placeholder is never Unsynced. All nodes must give a version the same place among siblings.
	held.Rank = was.Rank.atLeast(arrived.Rank)
	if held.Value.Kind == Missing {
		held.Value = arrived.Value.cloned()
	}
	if held.Base.Kind == Missing && !arrived.IsPlaceholder {
		held.Base = arrived.Base.cloned()
	}
	hasNewValues := held.Value.Kind != was.Value.Kind || held.Base.Kind != was.Base.Kind
	hasNewRole := held.IsPlaceholder != was.IsPlaceholder || held.Rank != was.Rank
	if hasNewValues || hasNewRole {
		h := s.histories[key]
		held.isCompacted = false
		s.markDirty(key, held)
		s.reindex(h)
		s.Touch(key)
	}
}

// fillBases gives the records that are waiting for a parent's value that value, if it has arrived.
func (s *Store) fillBases(h *history) {
	if h.more == nil {
		return
	}
	h.more.waiting = slices.DeleteFunc(h.more.waiting, func(r *Record) bool {
		p := h.find(r.Parents[0])
		if p == nil || p.Value.Kind == Missing {
			// The record keeps waiting, unless it lacks its own value too. No plan could apply it then.
			return r.Value.Kind == Missing
		}
		r.Base, r.isCompacted = asBase(p.Value), false
		s.markDirty(h.key, r)
		return true
	})
}

// KeepPlace gives a placeholder record to a sole version that is about to get a sibling, unless it
// has a record. past is the key's context.
func (s *Store) KeepPlace(key string, v Version, past Vector) {
	if !s.HasRecordOrPlaceholder(key, v.Dot) {
		r := Record{Version: v, Base: Value{Kind: Unknown}, Past: past, Rank: Rank{Class: Late, Stamp: v.Stamp}, IsPlaceholder: true}
		s.add(key, &r)
	}
}

// KeepCreation is KeepPlace for a version that is known to have created its key. A plan can also apply that.
func (s *Store) KeepCreation(key string, v Version, past Vector) {
	if !s.HasRecordOrPlaceholder(key, v.Dot) {
		s.add(key, &Record{Version: v, Base: Value{Kind: Absent}, Past: past, Rank: Rank{Class: Late, Stamp: v.Stamp}})
	}
}

// add stores a copy of a record whose dot is new. The store takes ownership of its values and of key.
func (s *Store) add(key string, given *Record) {
	var r *Record
	h := s.histories[key]
	if h != nil {
		r = new(storedRecord).set(given)
	} else {
		if s.histories == nil {
			s.histories, s.writers = map[string]*history{}, map[clock.Actor]int{}
		}
		h = &history{key: key, viewNumber: s.viewNumber}
		h.records, r = h.room[:0], h.first.set(given)
		s.histories[key] = h
		s.peak = max(s.peak, len(s.histories))
	}
	before := h.memory()
	h.add(r)
	s.count(h, h.memory()-before)
	if h.compaction != nil {
		h.compaction.numAdded++
	}
	s.writers[r.Dot.Actor]++
	s.ids.addRecord(r)
	s.markDirty(h.key, r)
	s.touch(h)
	s.isUrgent = s.isUrgent || h.bytes > largeHistory && len(h.records) > leastRecords
}

// drop removes the records of a history for which goes is true.
func (s *Store) drop(h *history, goes func(*Record) bool) {
	before := len(h.records)
	h.records = slices.DeleteFunc(h.records, func(r *Record) bool {
		if !goes(r) {
			return false
		}
		h.dropped = max(h.dropped, r.Stamp)
		r.Value, r.Base = Value{Kind: r.Value.Kind}, Value{Kind: r.Base.Kind} // it may be h.first
		s.markDirty(h.key, r)
		s.writers[r.Dot.Actor]--
		if s.writers[r.Dot.Actor] == 0 {
			delete(s.writers, r.Dot.Actor)
		}
		return true
	})
	if len(h.records) < before && h.compaction != nil {
		h.compaction.isRebased = false // chains may lead through the dropped values
	}
	if len(h.records) < before {
		s.reindex(h)
	}
}

// reindex must be called after records have been changed or removed. It removes an empty history.
func (s *Store) reindex(h *history) {
	before := h.memory()
	h.reindex()
	s.count(h, h.memory()-before)
	if len(h.records) > 0 {
		return
	}
	const loose = 64 // the factor by which the map must have shrunk to be rebuilt
	delete(s.histories, h.key)
	if s.peak >= loose && len(s.histories) <= s.peak/loose {
		left := make(map[string]*history, len(s.histories))
		maps.Copy(left, s.histories)
		s.histories, s.peak = left, len(left)
	}
}

// Remove drops all records of a key.
func (s *Store) Remove(key string) {
	if h := s.histories[key]; h != nil {
		s.drop(h, func(*Record) bool { return true })
	}
}

// Retire drops the records of an actor that has left the clocks. Only a member that missed the
// agreement on that still has any. If one is of a lost write, the key loses its whole history, because
// its other records may rely on that edit, which the cluster's versions do not contain.
func (s *Store) Retire(a clock.Actor, isLost func(clock.Dot) bool) {
	s.retireAuthor(a)
	if !s.HasRecordsBy(a) {
		return
	}
	for _, h := range s.sorted() {
		hasLost := slices.ContainsFunc(h.records, func(r *Record) bool { return r.Dot.Actor == a && isLost(r.Dot) })
		s.drop(h, func(r *Record) bool { return hasLost || r.Dot.Actor == a })
	}
}

// sorted returns the histories in key order, which keeps simulations deterministic.
func (s *Store) sorted() []*history {
	out := make([]*history, 0, len(s.histories))
	for _, key := range slices.Sorted(maps.Keys(s.histories)) {
		out = append(out, s.histories[key])
	}
	return out
}

// Rename fills an empty store with the records of another, in which every actor is replaced by
// rename(actor).
func (s *Store) Rename(from *Store, rename func(clock.Actor) clock.Actor) {
	s.NoteLostIDs()
	for _, h := range from.sorted() {
		for _, was := range h.records {
			r := new(storedRecord).set(was)
			r.Dot.Actor = rename(r.Dot.Actor)
			if !r.Start.IsZero() {
				r.Start.Actor = rename(r.Start.Actor)
			}
			for _, dots := range [][]clock.Dot{r.Parents, r.Past} {
				for i := range dots {
					dots[i].Actor = rename(dots[i].Actor)
				}
			}
			s.add(h.key, r)
		}
		s.keepCompaction(h, func(d clock.Dot) clock.Dot { return clock.Dot{Actor: rename(d.Actor), Counter: d.Counter} })
	}
}
