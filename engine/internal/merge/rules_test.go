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
