package merge

import (
	"cmp"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

func (s *Store) keyBytes() int64 { return cmp.Or(s.KeyBytes, DefaultKeyBytes) }

// The history of a large value may hold largeValues copies of it, up to maxLargeKeyBytes. No run can begin in the
// seconds before the members agree that one of them is absent, so every edit of that time is kept with its base.
const (
	largeValues      = 128
	maxLargeKeyBytes = 192 << 20
)

// maxWholeBytes bounds the whole values of a history that has them as patches. The disk stores them whole, and a
// merge and a repair take time in proportion to them.
const maxWholeBytes = 512 << 20

// valueBytes returns the size of a history's whole values beyond which its records lose some.
func (s *Store) valueBytes(h *history, versions []Version) int64 {
	if s.KeyBytes != 0 {
		return s.KeyBytes
	}
	bound := int64(DefaultKeyBytes)
	for _, v := range versions {
		bound = max(bound, largeValues*int64(len(v.Value.Bytes)))
	}
	bound = min(bound, maxLargeKeyBytes)
	if h.compaction == nil {
		return bound
	}
	// The bound is on memory, and the patches are smaller than the whole values by this ratio.
	return min(max(bound*h.excess(versions)/h.memory(), bound), maxWholeBytes)
}

// slack is the fraction of a bound that is freed in addition, so that the next write need not free more.
const slack = 8

// isFull reports whether the records would leave hardly any room for values.
func (s *Store) isFull(h *history) bool {
	return int64(len(h.records))*h.records[len(h.records)-1].overhead() > s.keyBytes()-s.keyBytes()/slack
}

// excess returns the size of the history beyond the values of the key's versions.
func (h *history) excess(versions []Version) int64 {
	if h == nil {
		return 0
	}
	n := h.bytes
	for _, v := range versions {
		if h.find(v.Dot) != nil {
			n -= int64(len(v.Value.Bytes))
		}
	}
	return n
}

// need says how likely a plan is to need the values of a record. Those of a version are only its base.
type need int

const (
	// middleOfRun is of use only to a member that has a part of the run.
	middleOfRun need = iota
	// baseInRun is the same for the base of a version.
	baseInRun
	// anyEdit is needed by a plan that begins with a version which lacks it.
	anyEdit
	// baseOfVersion is needed if the version gets a sibling of higher rank.
	baseOfVersion
	// inPlan is needed to merge the key's versions now.
	inPlan
)

// limit makes records lose their values if the history exceeds maxBytes: the least needed first, and of
// those the oldest. They keep everything else, so that duplicates are still recognized.
func (s *Store) limit(h *history, versions []Version, maxBytes int64) {
	if h.bytes <= maxBytes || h.excess(versions) <= maxBytes {
		return
	}
	needOf := s.needs(h, versions)
	for level := middleOfRun; level <= inPlan && h.excess(versions) > maxBytes; {
		candidates := slices.DeleteFunc(slices.Clone(h.records), func(r *Record) bool { return needOf(r) > level || h.droppable(r, versions) == 0 })
		if len(candidates) == 0 {
			level++
			continue
		}
		slices.SortFunc(candidates, byAge)
		for over := h.excess(versions) - maxBytes + maxBytes/slack; len(candidates) > 0 && over > 0; candidates = candidates[1:] {
			r := candidates[0]
			over -= h.droppable(r, versions)
			r.Base, r.BaseIsParent = Value{Kind: Missing}, false
			if !hasDot(versions, r.Dot) && !r.deletesValue() {
				r.Value = Value{Kind: Missing}
			}
			s.markDirty(h.key, r)
		}
		s.reindex(h)
	}
}

// droppable returns the size of the values that a record can lose. A child may still have one of them as
// its base.
func (h *history) droppable(r *Record, versions []Version) int64 {
	n := h.sizeOf(r) - r.overhead()
	if hasDot(versions, r.Dot) {
		n -= r.Value.size()
	}
	return n
}

// needs returns a function that classifies the records of a history.
func (s *Store) needs(h *history, versions []Version) func(*Record) need {
	planned, runEnds := s.plannedRecords(h, versions), map[clock.Dot]bool{}
	for _, r := range h.records {
		runEnds[r.Start] = true
		for _, d := range r.Parents {
			if p := h.find(d); p != nil && p.Start != r.Start {
				runEnds[d] = true
			}
		}
	}
	return func(r *Record) need {
		switch isVersion, isInRun := hasDot(versions, r.Dot), !r.Start.IsZero() && !runEnds[r.Dot]; {
		case planned[r.Dot]:
			return inPlan
		case isVersion && isInRun:
			return baseInRun
		case isVersion:
			return baseOfVersion
		case isInRun:
			return middleOfRun
		}
		return anyEdit
	}
}

// plannedRecords returns the records of which the plan for the versions needs more than their own
// values, if there is a plan.
func (s *Store) plannedRecords(h *history, versions []Version) map[clock.Dot]bool {
	if len(versions) < 2 {
		return nil
	}
	plan, _ := s.Plan(&Key{Name: h.key, Versions: versions, IsRetired: func(clock.Actor) bool { return false }})
	planned := map[clock.Dot]bool{plan.first.Dot: !hasDot(versions, plan.first.Dot) || plan.first.hasLastValue()}
	for _, st := range plan.steps {
		// A run is applied from the value of its start to that of its end, so it does not need the base of the end.
		planned[st.edit.Dot] = !st.isRun || !hasDot(versions, st.edit.Dot)
		if st.isRun {
			planned[st.base.Dot] = true
		}
		for _, d := range st.duplicates {
			planned[d.edit.Dot] = true
		}
	}
	return planned
}

// Sizes yields each key that has records, and their approximate memory, in no particular order.
func (s *Store) Sizes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for key, h := range s.histories {
			if !yield(key, h.memory()) {
				return
			}
		}
	}
}

// Shrink makes the records of a key lose their values, until that has freed the given number of bytes
// or only the values of the key's versions are left. It returns the bytes freed. Values that take
// less memory than their records stay, since the key would fail for little gain.
func (s *Store) Shrink(key string, versions []Version, bytes int64) (freed int64) {
	before, h := s.bytes, s.histories[key]
	if !slices.ContainsFunc(h.all(), func(r *Record) bool { return h.droppable(r, versions) > r.overhead() }) {
		return 0
	}
	if h.compaction == nil {
		s.limit(h, versions, max(h.excess(versions)-bytes, 0))
		return before - s.bytes
	}
	if !h.compaction.isRebased {
		s.rebase(h, versions)
	}
	left := bytes - (before - s.bytes)
	switch {
	case left <= 0, h.memory() <= 2*int64(len(h.records))*h.records[0].overhead():
		// The rebase has freed enough, or the values now take no more memory than the records. Dropping such patches
		// would free almost nothing, and could make the key fail.
	case h.memory() < h.excess(versions)/2:
		// Most values are patches, whose source is freed only with the last of them.
		s.limit(h, versions, 0)
	default:
		s.limit(h, versions, max(h.excess(versions)-left, 0))
	}
	return before - s.bytes
}
