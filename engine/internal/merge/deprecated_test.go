package merge_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

func TestCollectTakesTheArgumentsOfEachRelease(t *testing.T) {
	// A member is absent, so the records of writes that may be repeated have to stay.
	recordsLeft := func(mayBeRepeated ...merge.RepeatTest) int {
		var s merge.Store
		s.SetView(merge.View{ID: 1})
		s.SetCaughtUp(nil)
		last := versionAt(1)
		for range 10 {
			last = editOf(t, &s, last, merge.Edit{}, clock.Context{last.Dot.Actor: last.Dot.Counter}).Version
		}
		s.NoteProgress()
		s.Collect(1, func(string) []merge.Version { return []merge.Version{last} }, func(clock.Dot) bool { return true }, mayBeRepeated...)
		count := 0
		for counter := range last.Dot.Counter + 1 {
			if s.HasRecord(theKey, versionAt(counter).Dot) {
				count++
			}
		}
		return count
	}
	require.Equal(t, recordsLeft(neverRepeated), recordsLeft())
	require.Less(t, recordsLeft(), recordsLeft(func(string, clock.Dot) bool { return true }))
	require.False(t, new(merge.Store).Collect(0, nil, nil))
	require.False(t, new(merge.Store).Collect(0, nil, nil, nil))
}

func TestCommitAloneTakesAVersionOrItsDot(t *testing.T) {
	v, id := versionAt(1), merge.ID{1}
	for _, argument := range []any{v, v.Dot} {
		var s merge.Store
		k := &merge.Key{Name: theKey}
		d, err := s.Draft(k, merge.Edit{Attempt: merge.Attempt{ID: id}}, nil, nil)
		require.NoError(t, err)
		s.CommitAlone(k, &d, argument)
		require.Equal(t, v.Dot, s.FindAttempt(theKey, id))
	}
}

func TestEraseOverwrittenTakesTheArgumentsOfEachRelease(t *testing.T) {
	type byHash func(uint64) clock.Timestamp
	only := func(key string) byHash {
		return func(hash uint64) clock.Timestamp { return map[uint64]clock.Timestamp{xxh3.HashString(key): 9}[hash] }
	}
	var s merge.Store
	s.EraseOverwritten(nil)
	s.EraseOverwritten(nil, nil)
	v := versionAt(1)
	for _, key := range []string{"a", "b", "c", "kept"} {
		s.NoteOverwritten(key, v, merge.Version{})
	}
	s.EraseOverwritten(only("a"))
	s.EraseOverwritten(func(key string) clock.Timestamp { return map[string]clock.Timestamp{"b": 9}[key] }, only("c"))
	for key, want := range map[string]clock.Timestamp{"a": 0, "b": 0, "c": 0, "kept": v.Stamp} {
		require.Equal(t, want, s.StampOfValue(key, v.Dot), key)
	}
}

func TestOverwrittenValuesAreForgottenByAgeOrSize(t *testing.T) {
	var s merge.Store
	s.NoteOverwritten(theKey, versionAt(1).Dot, make([]byte, 1000))
	s.ForgetOverwritten(10, 10, math.MaxInt64)
	s.ForgetOverwritten(20, math.MaxInt64)
	require.Greater(t, s.OverwrittenBytes(), int64(1000))
	s.ForgetOverwritten(30, 11, math.MaxInt64)
	require.Zero(t, s.OverwrittenBytes())

	s.NoteOverwritten(theKey, versionAt(2), versionAt(3))
	require.Positive(t, s.OverwrittenBytes())
	s.ForgetOverwritten(40, 1)
	require.Zero(t, s.OverwrittenBytes())
}

func TestRetireDropsWholeHistoriesByDefault(t *testing.T) {
	var s merge.Store
	a, b, c := versionBy(1, 1), versionBy(2, 2), versionBy(3, 3)
	s.Receive(theKey, []merge.Record{{Version: a}, {Version: b}, {Version: c}}, nil, []merge.Version{a, b, c})
	s.Retire(a.Dot.Actor, func(clock.Dot) bool { return false })
	require.False(t, s.HasRecord(theKey, a.Dot))
	require.True(t, s.HasRecord(theKey, c.Dot))
	s.Retire(b.Dot.Actor)
	require.False(t, s.HasRecord(theKey, c.Dot))
}

func TestAreHiddenHidesDeletes(t *testing.T) {
	var s merge.Store
	absent := merge.Value{Kind: merge.Absent}
	put, deleted := versionBy(1, 1), versionBy(2, 2)
	deleted.Value = absent
	k := &merge.Key{Name: theKey, Versions: []merge.Version{put, deleted}, IsRetired: func(clock.Actor) bool { return false }}
	s.Receive(theKey, []merge.Record{{Version: put, Base: number(1)}, {Version: deleted, Base: number(1)}}, nil, k.Versions)
	plan, err := s.Plan(k)
	require.NoError(t, err)
	for rules, want := range map[merge.Rules]merge.Value{{}: absent, {AreHidden: true}: put.Value} {
		got, err := plan.Run(rules, func(_, _, _ merge.Version, _ merge.Stamps) (merge.Value, error) { return absent, nil })
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
