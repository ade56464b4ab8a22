package merge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// firstID is that of the first edit after the start from an outdated disk.
func firstID() merge.ID { return merge.ID{1} }

func fallbackPlan(s *merge.Store, k *merge.Key) (merge.Plan, error) {
	return s.FallbackPlan(k, clock.ActorFrom([clock.ActorSize]byte{3}), versionAt(20).Stamp)
}

// outdatedBranch returns a key of which one member has collected the edits between 1 and 5. Another has started from a
// disk that ends with 1, and has made six edits of its own.
func outdatedBranch(s *merge.Store) *merge.Key {
	root, collected, current := versionAt(1), versionAt(4), versionAt(5)
	records := []merge.Record{{
		Version: current, Parents: []clock.Dot{collected.Dot}, Past: merge.Vector{collected.Dot},
		Rank: merge.Rank{Class: merge.Current, Stamp: collected.Stamp},
	}}
	last := root
	for counter := range uint64(6) {
		v := versionAt(10 + counter)
		v.Dot = clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{2}), Counter: 1 + counter}
		r := merge.Record{Version: v, Parents: []clock.Dot{last.Dot}, Past: merge.Vector{root.Dot}, Rank: merge.Rank{Class: merge.Current, Stamp: last.Stamp}}
		if last.Dot != root.Dot {
			r.Past = append(r.Past, last.Dot)
		}
		records, last = append(records, r), v
	}
	records[1].ID = firstID()
	k := &merge.Key{Name: theKey, Versions: []merge.Version{current, last}, IsRetired: func(clock.Actor) bool { return false }}
	s.Receive(theKey, records, nil, k.Versions)
	return k
}

func TestFallbackPlanBeginsWithTheSiblingWhoseRecordsAreGone(t *testing.T) {
	var s merge.Store
	k := outdatedBranch(&s)
	s.Touch(theKey)
	s.Collect(1, func(string) []merge.Version { return k.Versions }, func(clock.Dot) bool { return true }, neverRepeated)

	_, err := s.Plan(k)
	require.ErrorIs(t, err, merge.ErrIncomplete)
	plan, err := fallbackPlan(&s, k)
	require.NoError(t, err)
	require.Equal(t, versionAt(5).Dot, plan.Edits()[0].Dot)
	require.Equal(t, 6, plan.Len())
}

func TestNoFallbackPlanIfAnEditMayRepeatACollectedOne(t *testing.T) {
	for name, forget := range map[string]func(*merge.Store){
		"the log has the first attempt": func(s *merge.Store) {
			s.Receive(theKey, []merge.Record{{Version: versionAt(2), ID: firstID()}}, nil, nil)
			s.Remove(theKey)
		},
		"the log has a gap": (*merge.Store).NoteGap,
	} {
		var s merge.Store
		forget(&s)
		_, err := fallbackPlan(&s, outdatedBranch(&s))
		require.ErrorIs(t, err, merge.ErrIncomplete, name)
	}
}

func TestFallbackPlanNeedsOnlyTheIDsOfTheEditsThatTheBranchLacks(t *testing.T) {
	var s merge.Store
	s.NoteGap()
	s.NoteAuthor(versionAt(5).Dot.Actor)
	_, err := fallbackPlan(&s, outdatedBranch(&s))
	require.NoError(t, err)
}

func TestNoFallbackPlanOverTheEditsOfARetiredActor(t *testing.T) {
	var s merge.Store
	k := outdatedBranch(&s)
	k.IsRetired = func(a clock.Actor) bool { return a == k.Versions[1].Dot.Actor }
	_, err := fallbackPlan(&s, k)
	require.ErrorIs(t, err, merge.ErrIncomplete)
}
