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
