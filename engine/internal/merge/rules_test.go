package merge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// These tests pin rules whose violation only few random histories show.

// versionAt returns the version that one actor has written with a counter, at that time.
func versionAt(counter uint64) merge.Version {
	dot := clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{1}), Counter: counter}
	return merge.Version{Dot: dot, Stamp: clock.Timestamp(counter), Value: merge.Value{Bytes: []byte("v")}}
}

// editOf applies an edit to a key whose only version is parent, and returns its record.
func editOf(t *testing.T, s *merge.Store, parent merge.Version, e merge.Edit, seen clock.Context) merge.Record {
	t.Helper()
	k := &merge.Key{
		Name: theKey, Versions: []merge.Version{parent}, Context: merge.Vector{parent.Dot},
		HasArrived: func(d clock.Dot) bool { return d == parent.Dot }, IsRetired: func(clock.Actor) bool { return false },
	}
	e.Read, e.Parents, e.Base = max(e.Read, merge.FullRead), []clock.Dot{parent.Dot}, parent.Value
	d, err := s.Draft(k, e, seen, nil)
	require.NoError(t, err)
	after := []merge.Version{versionAt(parent.Dot.Counter + 1)}
	s.Commit(k, &d, after[0], after)
	records := s.AppendRecords(nil, theKey, after, merge.Selection{})
	require.Len(t, records, 1)
	return records[0]
}

// A plan would take the writes to other keys for edits that the result has, and apply no run after it.
func TestPastOmitsWhatOnlyTheNodeOfTheReadHad(t *testing.T) {
	parent := versionAt(5)
	seen := clock.Context{parent.Dot.Actor: 9, clock.ActorFrom([clock.ActorSize]byte{2}): 3}
	require.Equal(t, merge.Vector{parent.Dot}, editOf(t, &merge.Store{}, parent, merge.Edit{}, seen).Past)
}

// A partial record would depend on that of its parent, which may have been collected.
func TestPartialWriteOfAllSiblingsIsAnOrdinaryOne(t *testing.T) {
	parent := versionAt(5)
	r := editOf(t, &merge.Store{}, parent, merge.Edit{Read: merge.PartialRead}, nil)
	require.False(t, r.IsPartial)
	require.Equal(t, merge.Vector{parent.Dot}, r.Past)
}

// A plan that began with such a write would need the key's whole history.
func TestWriteAtANodeThatHasNotSyncedHasTheLowestRank(t *testing.T) {
	var s merge.Store
	s.SetUnsynced(true)
	first := editOf(t, &s, versionAt(1), merge.Edit{}, nil)
	require.Less(t, first.Rank.Class, merge.Current)
	require.Less(t, editOf(t, &s, first.Version, merge.Edit{}, nil).Rank.Class, merge.Current)
}

// A run may begin with any record that the highest sibling's client could have read.
func TestRecordIsDroppedOnlyIfItPrecedesOneThatPrecedesTheHighest(t *testing.T) {
	var s merge.Store
	last := versionAt(1)
	for range 7 {
		last = editOf(t, &s, last, merge.Edit{}, clock.Context{last.Dot.Actor: last.Dot.Counter}).Version
	}
	s.Collect(1, func(string) []merge.Version { return []merge.Version{last} }, func(d clock.Dot) bool { return d != last.Dot }, neverRepeated)
	var kept []uint64
	for counter := range last.Dot.Counter + 1 {
		if s.HasRecord(theKey, versionAt(counter).Dot) {
			kept = append(kept, counter)
		}
	}
	require.Equal(t, []uint64{5, 6, 7, 8}, kept)
}

// The receiver may have collected the other attempt, and would then apply this one.
func TestDuplicateIsSentWithItsTwin(t *testing.T) {
	var s merge.Store
	replaced, current := merge.Record{Version: versionAt(1), ID: merge.ID{1}}, merge.Record{Version: versionAt(2), ID: merge.ID{1}}
	versions := []merge.Version{current.Version}
	s.Receive(theKey, []merge.Record{replaced, current}, nil, versions)
	require.Len(t, s.AppendRecords(nil, theKey, versions, merge.Selection{}), 2)
}

func TestPlanWaitsForTheRecordOfAnAncestorUntilNobodyCanHaveIt(t *testing.T) {
	var s merge.Store
	lost, first, late := versionAt(2), versionAt(3), versionAt(4)
	k := &merge.Key{
		Name: theKey, Versions: []merge.Version{first, late},
		Lacks: func(d clock.Dot) bool { return d == lost.Dot }, IsRetired: func(clock.Actor) bool { return false },
	}
	s.Receive(theKey, []merge.Record{
		{Version: first, Parents: []clock.Dot{lost.Dot}, Past: merge.Vector{lost.Dot}, Rank: merge.Rank{Class: merge.Current}},
		{Version: late, Parents: []clock.Dot{versionAt(1).Dot}, ID: merge.ID{1}},
	}, nil, k.Versions)
	planWith := func(member clock.Actor) error {
		s.SetView(merge.View{Present: []clock.Actor{member}})
		_, err := s.Plan(k)
		require.ErrorIs(t, err, merge.ErrIncomplete, "the member has not reported yet")
		s.SetCaughtUp(nil)
		_, err = s.Plan(k)
		return err
	}
	require.ErrorIs(t, planWith(lost.Dot.Actor), merge.ErrIncomplete)
	require.NoError(t, planWith(clock.ActorFrom([clock.ActorSize]byte{2})), "its writer has restarted without it")
}

// The others remove a tombstone without waiting for a member that they have forgotten.
func TestCreationWaitsForTheDeleteThatItsClientHasSeen(t *testing.T) {
	var s merge.Store
	deleted := versionAt(5)
	k := &merge.Key{Name: theKey, Versions: []merge.Version{deleted}, Context: merge.Vector{deleted.Dot}}
	creation := merge.Edit{Read: merge.FullRead, Base: merge.Value{Kind: merge.Absent}}
	_, err := s.Draft(k, creation, clock.Context{deleted.Dot.Actor: 6}, nil)
	require.ErrorIs(t, err, merge.ErrParentsMissing)

	for what, seen := range map[string]clock.Context{
		"a read from before the value":          {deleted.Dot.Actor: 4, clock.ActorFrom([clock.ActorSize]byte{2}): 9},
		"a read at which the value had expired": {deleted.Dot.Actor: 5},
	} {
		_, err = s.Draft(k, creation, seen, nil)
		require.NoError(t, err, what)
	}
}

// The first attempt may be among the writes that the disk has missed.
func TestOutdatedReplicaRefusesWhatMayRepeatAnEditOfItsVersions(t *testing.T) {
	var s merge.Store
	check := func(read merge.Version, isUnmarked bool) error {
		k := &merge.Key{Name: theKey, Versions: []merge.Version{read}, HasArrived: func(clock.Dot) bool { return true }}
		e := merge.Edit{Read: merge.FullRead, Parents: []clock.Dot{read.Dot}}
		e.ID, e.IsUnmarked = merge.ID{1}, isUnmarked
		return s.CheckAttempt(k, e, nil)
	}
	s.SetOutdated(merge.Vector{versionAt(1).Dot})
	require.ErrorIs(t, check(versionAt(1), true), merge.ErrUndecidable)
	require.NoError(t, check(versionAt(1), false), "it is a first attempt")
	require.NoError(t, check(versionAt(2), true), "that version was written since the start")
	s.SetUnsynced(false)
	require.NoError(t, check(versionAt(1), true))
}

// A client finds a key expired at a node that is ahead in other keys, and creates it again here. If the expired value
// were taken for a deleted one, the write would wait for a delete that nobody has made.
func TestCreationOfAnExpiredKeyWaitsForNoDelete(t *testing.T) {
	var s merge.Store
	expired := versionAt(5)
	k := &merge.Key{Name: theKey, Versions: []merge.Version{expired}, Context: merge.Vector{expired.Dot}, HasExpired: true}
	creation := merge.Edit{Read: merge.FullRead, Base: merge.Value{Kind: merge.Absent}}
	d, err := s.Draft(k, creation, clock.Context{expired.Dot.Actor: 6}, nil)
	require.NoError(t, err)
	require.True(t, d.Replaces(expired.Dot))
}

// versionBy is versionAt for any actor.
func versionBy(actor byte, counter uint64) merge.Version {
	v := versionAt(counter)
	v.Dot.Actor = clock.ActorFrom([clock.ActorSize]byte{actor})
	return v
}

// A run starts at a node that has retired an actor, but its end and the other side's edit are made at nodes that have not
// yet. If that actor's writes counted as part of the run, the plan would need the run's middle, which has been collected.
func TestRetiredActorDoesNotKeepARunFromBeingApplied(t *testing.T) {
	var s merge.Store
	retired, other := versionBy(3, 1).Dot, versionBy(2, 9)
	start, middle, end := versionAt(2), versionAt(3), versionAt(4)
	k := &merge.Key{Name: theKey, Versions: []merge.Version{end, other}, IsRetired: func(a clock.Actor) bool { return a == retired.Actor }}
	s.Receive(theKey, []merge.Record{
		{Version: start},
		{Version: end, Parents: []clock.Dot{middle.Dot}, Past: merge.Vector{middle.Dot, retired}, Start: start.Dot},
		{Version: other, Past: merge.Vector{retired}, Rank: merge.Rank{Class: merge.Current}},
	}, nil, k.Versions)
	plan, err := s.Plan(k)
	require.NoError(t, err)
	require.Equal(t, []merge.Version{other, start, end}, plan.Edits())
}

// The damaged records of two partial writes name each other as their parent. A read that followed them back to their
// first edit would never return.
func TestPartialWritesThatFormACycleHaveNoPlan(t *testing.T) {
	var s merge.Store
	a, b := versionBy(1, 5), versionBy(2, 5)
	k := &merge.Key{Name: theKey, Versions: []merge.Version{a, b}, IsRetired: func(clock.Actor) bool { return false }}
	s.Receive(theKey, []merge.Record{
		{Version: a, Parents: []clock.Dot{b.Dot}, IsPartial: true},
		{Version: b, Parents: []clock.Dot{a.Dot}, IsPartial: true},
	}, nil, k.Versions)
	_, err := s.Plan(k)
	require.ErrorIs(t, err, merge.ErrIncomplete)
}

func number(n byte) merge.Value { return merge.Value{Bytes: []byte{n}} }

// requireSum checks the result of a plan whose values are counters.
func requireSum(t *testing.T, plan merge.Plan, want byte) {
	t.Helper()
	sum, err := plan.Run(merge.Rules{}, func(older, newer, base merge.Version, _ merge.Stamps) (merge.Value, error) {
		n := older.Value.Bytes[0] + newer.Value.Bytes[0]
		if base.Value.Kind == merge.Present {
			n -= base.Value.Bytes[0]
		}
		return number(n), nil
	})
	require.NoError(t, err)
	require.Equal(t, number(want), sum)
}

// Two clients edit the same version in a run, one by a partial write, which has no past. A plan that applied the run up to
// that write in one call would not know what it contains, and would add the shared parent again for the other edit.
func TestRunDoesNotEndAtAPartialWrite(t *testing.T) {
	var s merge.Store
	other, start, shared, partial, late := versionBy(2, 9), versionAt(1), versionAt(2), versionAt(3), versionAt(4)
	other.Value, start.Value, shared.Value, partial.Value, late.Value = number(100), number(10), number(30), number(31), number(32)
	k := &merge.Key{Name: theKey, Versions: []merge.Version{partial, late, other}, IsRetired: func(clock.Actor) bool { return false }}
	s.Receive(theKey, []merge.Record{
		{Version: other, Rank: merge.Rank{Class: merge.Current}},
		{Version: start, Base: merge.Value{Kind: merge.Absent}},
		{Version: shared, Base: start.Value, Parents: []clock.Dot{start.Dot}, Past: merge.Vector{start.Dot}, Start: start.Dot},
		{Version: partial, Base: shared.Value, Parents: []clock.Dot{shared.Dot}, IsPartial: true, Start: start.Dot},
		{Version: late, Base: shared.Value, Parents: []clock.Dot{shared.Dot}, Past: merge.Vector{shared.Dot}, Start: start.Dot},
	}, nil, k.Versions)
	plan, err := s.Plan(k)
	require.NoError(t, err)
	requireSum(t, plan, 133)
}
