package merge

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// EraseOverwritten drops the overwritten values that are older than until says for their key, or untilByHash for its
// XXH3 hash.
func (s *Store) EraseOverwritten(until func(key string) clock.Timestamp, untilByHash func(key uint64) clock.Timestamp) {
	q, byName := &s.overwritten, map[uint64]clock.Timestamp{}
	for i, o := range slices.Backward(q.items) {
		if o.last != nil {
			byName[o.key] = until(o.last.key)
		}
		if o.stamp < max(byName[o.key], untilByHash(o.key)) {
			q.items[i] = overwritten{} // the item keeps its place, by which the others are dated
			q.bytes -= o.size() - q.items[i].size()
		}
	}
}

// RemoveErased drops the records of a key whose values were created before a time.
func (s *Store) RemoveErased(key string, before erasure.Time) {
	if h := s.histories[key]; h != nil {
		s.drop(h, func(r *Record) bool { return ProvenanceOf(r.Version).Created() < before })
	}
}

// EraseRecords drops the records of each key that are older than until says. It spares a key while one of those
// is not stable, or is needed to merge the key's siblings.
func (s *Store) EraseRecords(until func(key string) clock.Timestamp, versionsOf func(key string) []Version, isStable func(clock.Dot) bool) {
	for _, h := range slices.Collect(maps.Values(s.histories)) {
		before := until(h.key)
		isErased := func(r *Record) bool { return r.Stamp < before }
		if !slices.ContainsFunc(h.records, isErased) {
			continue
		}
		versions := versionsOf(h.key)
		isNeeded := func(r *Record) bool { return isErased(r) && (!isStable(r.Dot) || h.mayMerge(r, versions)) }
		if !slices.ContainsFunc(h.records, isNeeded) {
			s.drop(h, isErased)
		}
	}
}

// EraseSources makes the patches of the keys that have an erasure again, since an erased value may be their source
// even if its record is gone.
func (s *Store) EraseSources(until func(key string) clock.Timestamp, versionsOf func(key string) []Version) {
	for _, h := range s.histories {
		mayHaveOldSource := h.compaction != nil && !h.compaction.isRebased
		if mayHaveOldSource && until(h.key) != 0 {
			s.rebase(h, versionsOf(h.key))
		}
	}
}

// mayMerge reports whether a plan for the versions may apply a record. Deletes alone need no plan.
func (h *history) mayMerge(r *Record, versions []Version) bool {
	hasValue := func(v Version) bool { return v.Value.Kind == Present }
	if len(versions) < 2 || !slices.ContainsFunc(versions, hasValue) {
		return false
	}
	return slices.ContainsFunc(versions, func(v Version) bool {
		own := h.find(v.Dot)
		// A plan applies r if it is a sibling, or if some sibling may have been written without it.
		return own == nil || own == r || !own.Past.Covers(r.Dot)
	})
}

// StampOfValue returns the timestamp of a put that has a record or was overwritten recently, and otherwise 0.
func (s *Store) StampOfValue(key string, d clock.Dot) clock.Timestamp {
	if r := s.histories[key].find(d); r != nil && r.Value.Kind == Present {
		return r.Stamp
	}
	if i := s.indexOfOverwritten(key, d); i >= 0 {
		return s.overwritten.items[i].stamp
	}
	return 0
}
