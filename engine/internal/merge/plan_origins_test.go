package merge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

func counterBy(actor byte, counter uint64, value byte) merge.Version {
	v := versionBy(actor, counter)
	v.Value = number(value)
	return v
}

// recordOf returns the record of an edit of a merged value. Of two such edits, the one with the later parent ranks higher.
func recordOf(v merge.Version, base byte, parents ...merge.Version) merge.Record {
	r := merge.Record{Version: v, Base: number(base), Rank: merge.Rank{Class: merge.Current}}
	for _, parent := range parents {
		r.Parents, r.Past = append(r.Parents, parent.Dot), append(r.Past, parent.Dot)
		r.Rank.Stamp = max(r.Rank.Stamp, parent.Stamp)
	}
	return r
}

func keyOfClusters(origins map[clock.Dot]merge.Origins, versions ...merge.Version) *merge.Key {
	return &merge.Key{
		Name: theKey, Versions: versions, IsRetired: func(clock.Actor) bool { return false },
		OriginsOf: func(d clock.Dot) merge.Origins { return origins[d] },
		BaseOf: func(clock.Dot, func(clock.Dot) bool) (merge.Version, []clock.Dot, bool) {
			return merge.Version{}, nil, false
		},
	}
}

// Two clusters have exchanged their catalogues but not their data, and edit a key before they meet a third. The record of
// that meeting covers both edits, although each contains only those of its own cluster.
func TestFallbackPlanMergesEditsFromBetweenTwoMeetings(t *testing.T) {
	var s merge.Store
	collectedA, editA := counterBy(1, 8, 100), counterBy(1, 9, 101)
	collectedB, editB := counterBy(2, 4, 10), counterBy(2, 5, 12)
	k := keyOfClusters(map[clock.Dot]merge.Origins{collectedA.Dot: 1, collectedB.Dot: 2, editA.Dot: 1 | 2, editB.Dot: 1 | 2}, editA, editB)
	s.Receive(theKey, []merge.Record{recordOf(editA, 100, collectedA), recordOf(editB, 10, collectedB)}, nil, k.Versions)

	plan, err := fallbackPlan(&s, k)
	require.NoError(t, err)
	requireSum(t, plan, 113)
}

// After two clusters have met, a new member creates the key. That write, or an attempt at it, reaches each of them before the
// other's data, and they edit it together with their own values.
func TestFallbackPlanCountsACreationThatBothClustersHaveReadOnce(t *testing.T) {
	ofA, ofB, created := counterBy(1, 8, 100), counterBy(2, 4, 10), counterBy(3, 1, 50)
	editA, editB := counterBy(1, 9, 151), counterBy(2, 5, 62)
	for name, readByB := range map[string]merge.Version{"the same write": created, "another attempt": counterBy(4, 1, 50)} {
		t.Run(name, func(t *testing.T) {
			var s merge.Store
			k := keyOfClusters(map[clock.Dot]merge.Origins{ofA.Dot: 1, ofB.Dot: 2}, editA, editB)
			s.Receive(theKey, []merge.Record{
				{Version: created, Base: merge.Value{Kind: merge.Absent}, ID: firstID()},
				{Version: readByB, Base: merge.Value{Kind: merge.Absent}, ID: firstID()},
				{Version: ofB, Base: merge.Value{Kind: merge.Absent}},
				recordOf(editA, 150, ofA, created), recordOf(editB, 60, ofB, readByB),
			}, nil, k.Versions)

			plan, err := fallbackPlan(&s, k)
			require.NoError(t, err)
			requireSum(t, plan, 163)
		})
	}
}

// A client sends one creation of 50 to two clusters that have met, but have not exchanged their values of 100 and 10.
func TestFallbackPlanCountsAttemptsAtBothClustersOnce(t *testing.T) {
	ofA, ofB := counterBy(1, 7, 100), counterBy(2, 4, 10)
	attempt := func(r merge.Record) merge.Record {
		r.ID = firstID()
		return r
	}
	creation := func(r merge.Record) merge.Record {
		r.Base = merge.Value{Kind: merge.Absent}
		return attempt(r)
	}
	rebasedA, rebasedB := counterBy(1, 8, 150), counterBy(2, 9, 60)
	createdA, createdB := counterBy(1, 8, 50), counterBy(2, 9, 50)
	editA, editB := counterBy(1, 11, 151), counterBy(2, 12, 62)
	for name, c := range map[string]struct {
		records  []merge.Record
		siblings []merge.Version
		want     byte
	}{
		"each is rebased on its cluster's value": {
			[]merge.Record{attempt(recordOf(rebasedA, 100, ofA)), attempt(recordOf(rebasedB, 10, ofB))},
			[]merge.Version{rebasedA, rebasedB},
			160,
		},
		"each is rebased and then edited": {
			[]merge.Record{
				attempt(recordOf(rebasedA, 100, ofA)), attempt(recordOf(rebasedB, 10, ofB)),
				recordOf(editA, 150, rebasedA), recordOf(editB, 60, rebasedB),
			},
			[]merge.Version{editA, editB},
			163,
		},
		"each replaces its cluster's tombstone": {
			[]merge.Record{creation(recordOf(createdA, 0, ofA)), creation(recordOf(createdB, 0, ofB))},
			[]merge.Version{createdA, createdB},
			50,
		},
	} {
		for when, later := range map[string]merge.Origins{"after the meeting": 0, "before a further meeting": 1 | 2} {
			t.Run(name+" "+when, func(t *testing.T) {
				var s merge.Store
				origins := map[clock.Dot]merge.Origins{ofA.Dot: 1, ofB.Dot: 2}
				for _, r := range c.records {
					origins[r.Dot] = later
				}
				k := keyOfClusters(origins, c.siblings...)
				s.Receive(theKey, c.records, nil, k.Versions)

				plan, err := fallbackPlan(&s, k)
				require.NoError(t, err)
				requireSum(t, plan, c.want)
			})
		}
	}
}

// The first attempt at a creation is just before the meeting, and so belongs to its cluster. The second is after it.
func TestFallbackPlanCountsAttemptsAroundTheMeetingOnce(t *testing.T) {
	var s merge.Store
	ofA, ofB, first, second := counterBy(1, 7, 100), counterBy(2, 4, 10), counterBy(3, 8, 50), counterBy(4, 9, 50)
	editA, editB := counterBy(1, 11, 151), counterBy(2, 12, 62)
	k := keyOfClusters(map[clock.Dot]merge.Origins{ofA.Dot: 1, first.Dot: 1, ofB.Dot: 2}, editA, editB)
	s.KeepPlace(theKey, ofA, merge.Vector{ofA.Dot})
	s.KeepPlace(theKey, ofB, merge.Vector{ofB.Dot})
	s.Receive(theKey, []merge.Record{
		{Version: first, Base: merge.Value{Kind: merge.Absent}, ID: firstID()},
		{Version: second, Base: merge.Value{Kind: merge.Absent}, ID: firstID()},
		recordOf(editA, 150, ofA, first), recordOf(editB, 60, ofB, second),
	}, nil, k.Versions)

	plan, err := fallbackPlan(&s, k)
	require.NoError(t, err)
	requireSum(t, plan, 163)
}

// Two clusters have each created a key, and in one of them two clients have edited that, one by a partial write. Applied
// as a creation, that write would not say that it contains its parent, which the other edit would then add again.
func TestFallbackPlanCountsTheParentOfAnotherClustersPartialWriteOnce(t *testing.T) {
	var s merge.Store
	ours, theirs, partial, late := counterBy(1, 9, 100), counterBy(2, 1, 10), counterBy(2, 2, 11), counterBy(2, 3, 12)
	k := keyOfClusters(map[clock.Dot]merge.Origins{ours.Dot: 1, theirs.Dot: 2, partial.Dot: 2, late.Dot: 2}, ours, partial, late)
	s.KeepPlace(theKey, ours, merge.Vector{ours.Dot})
	s.Receive(theKey, []merge.Record{
		{Version: theirs, Base: merge.Value{Kind: merge.Absent}},
		{Version: partial, Base: theirs.Value, Parents: []clock.Dot{theirs.Dot}, IsPartial: true},
		{Version: late, Base: theirs.Value, Parents: []clock.Dot{theirs.Dot}, Past: merge.Vector{theirs.Dot}},
	}, nil, k.Versions)
	plan, err := fallbackPlan(&s, k)
	require.NoError(t, err)
	requireSum(t, plan, 113)
}
