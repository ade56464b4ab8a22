package merge_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// checkRestored saves a plan, restores it into an empty replica, and expects the same counts from the plan there.
func (n *node) checkRestored(plan merge.Plan, versions []replica.Version, want merge.Value) {
	rules, fork := merge.Rules{HidesDeletes: n.hidesDeletes}, new(replica.Fork)
	var shown []merge.Version
	for _, v := range replica.Canonical(versions) {
		if !v.Deleted || !n.hidesDeletes {
			shown, fork.Siblings = append(shown, v.ForMerge()), append(fork.Siblings, v)
		}
	}
	for _, e := range plan.Save(shown, rules) {
		fork.Edits = append(fork.Edits, replica.RestoredEdit{SavedEdit: e, Sibling: slices.IndexFunc(shown, func(v merge.Version) bool { return v.Dot == e.Dot })})
	}
	restored := replica.New(n.rep.Self(), options())
	restored.SetThreeWay(true)
	if _, err := restored.Restore(replica.Write{Key: theKey, Fork: fork}); err != nil {
		n.fail("restore: %v", err)
		return
	}
	restored.CollectEdits(merge.View{})
	again, err := restored.PlanMerge(theKey, restored.Get(theKey))
	if err != nil {
		n.fail("the restored key has no plan: %v", err)
		return
	}
	got, err := again.Run(rules, n.handle)
	if err != nil || got.Kind != want.Kind || !bytes.Equal(n.bytesOf(got)[:slots], n.bytesOf(want)[:slots]) {
		n.fail("the restored key has another result")
	}
}

// longConflict returns a replica whose key has two siblings. One ends a series of 40 edits of a value of 1 MiB. If those are
// not linked, each has read another value than the one before it has written.
func longConflict(t *testing.T, areLinked bool) *replica.Replica {
	t.Helper()
	r := replica.New(clock.ActorFrom([16]byte{1}), options())
	r.SetThreeWay(true)
	r.Edits().KeyBytes = 1 << 30
	valueOf := func(n int) []byte { return append([]byte{byte(n)}, make([]byte, 1<<20)...) }
	now := clock.Timestamp(1 << 20)
	write := func(n int, seen clock.Context, e merge.Edit) replica.Written {
		now += 1 << 16
		e.Waived = merge.AllObstacles
		done, err := r.Write(replica.Write{Key: theKey, Value: valueOf(n), Context: seen, Edit: &e, IsForced: true, Now: now})
		require.NoError(t, err)
		return done
	}
	first := write(0, nil, merge.Edit{})
	last, original := first, merge.Edit{Read: merge.FullRead, Parents: []clock.Dot{first.Dot}, Base: merge.Value{Bytes: valueOf(0)}}
	write(100, first.Context, original)
	for n := range 40 {
		last = write(n+1, clock.Context{}, merge.Edit{Read: merge.PartialRead, Parents: []clock.Dot{last.Dot}, Base: merge.Value{Bytes: valueOf(n)}, IsMerged: !areLinked})
	}
	return r
}

func savedPlanOf(t *testing.T, r *replica.Replica) []merge.SavedEdit {
	t.Helper()
	versions := r.Get(theKey)
	plan, err := r.PlanMerge(theKey, versions)
	require.NoError(t, err)
	require.Equal(t, 40, plan.Len())
	return plan.Save([]merge.Version{versions[0].ForMerge(), versions[1].ForMerge()}, merge.Rules{})
}

func TestSeriesOfLargeEditsIsSavedAsOne(t *testing.T) {
	edits := savedPlanOf(t, longConflict(t, true))
	require.Len(t, edits, 2)
	require.Equal(t, []byte{100, 0, 40}, []byte{edits[0].Value.Bytes[0], edits[1].Base.Bytes[0], edits[1].Value.Bytes[0]})
}

func TestPlanThatExceedsAHistoryIsNotSaved(t *testing.T) {
	require.Nil(t, savedPlanOf(t, longConflict(t, false)))
}
