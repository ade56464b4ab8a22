package merge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// receiveEdit gives a store the record of the only version of the key k.
func receiveEdit(s *merge.Store, dot clock.Dot, parents ...clock.Dot) []merge.Version {
	v := merge.Version{Dot: dot, Stamp: clock.Timestamp(dot.Counter), Value: merge.Value{Bytes: []byte("v")}}
	s.Receive("k", []merge.Record{{Version: v, Parents: parents, Past: parents}}, nil, []merge.Version{v})
	return []merge.Version{v}
}

func TestRecordStaysUntilAllHaveItAlthoughItsSuccessorIsStable(t *testing.T) {
	a := clock.ActorFrom([clock.ActorSize]byte{1})
	overtaken, last := clock.Dot{Actor: a, Counter: 1}, clock.Dot{Actor: a, Counter: 2}
	var s merge.Store
	receiveEdit(&s, overtaken)
	versions := receiveEdit(&s, last, overtaken)
	collect := func(isStable func(clock.Dot) bool) {
		s.NoteProgress()
		s.Collect(10, func(string) []merge.Version { return versions }, isStable, neverRepeated)
	}

	collect(func(d clock.Dot) bool { return d == last })
	require.True(t, s.HasRecord("k", overtaken))
	collect(func(clock.Dot) bool { return true })
	require.Zero(t, s.Len())
}

func TestActorIsNeededWhileARecordNamesItsWriteAsAParent(t *testing.T) {
	dead, live := clock.ActorFrom([clock.ActorSize]byte{1}), clock.ActorFrom([clock.ActorSize]byte{2})
	var s merge.Store
	receiveEdit(&s, clock.Dot{Actor: live, Counter: 1}, clock.Dot{Actor: dead, Counter: 7})
	require.False(t, s.HasRecordsBy(dead))
	require.True(t, s.Needs(dead))
	s.Remove("k")
	require.False(t, s.Needs(dead))
}

func TestRetryThatCannotWaitForAnOvertakenRecordIsUndecidable(t *testing.T) {
	a := clock.ActorFrom([clock.ActorSize]byte{1})
	overtaken := clock.Dot{Actor: a, Counter: 1}
	var s merge.Store
	k := &merge.Key{
		Name: "k", Versions: receiveEdit(&s, clock.Dot{Actor: a, Counter: 2}, overtaken),
		Lacks: func(d clock.Dot) bool { return d == overtaken }, IsRetired: func(clock.Actor) bool { return false },
	}
	retry := merge.Edit{ID: merge.ID{1}, RetryAge: 1}
	_, err := s.Draft(k, retry, nil, nil)
	require.ErrorIs(t, err, merge.ErrParentsMissing)
	retry.Waived = merge.MissingRead
	_, err = s.Draft(k, retry, nil, nil)
	require.ErrorIs(t, err, merge.ErrUndecidable)
}

func TestOnlyADevicesCreationDoesNotWaitForAnUnknownActor(t *testing.T) {
	a, unknown := clock.ActorFrom([clock.ActorSize]byte{1}), clock.ActorFrom([clock.ActorSize]byte{2})
	first := clock.Dot{Actor: a, Counter: 1}
	var s merge.Store
	k := &merge.Key{Name: "k", Versions: receiveEdit(&s, first), Context: merge.Vector{first}}
	creation, seen := merge.Edit{Read: merge.FullRead, Base: merge.Value{Kind: merge.Absent}}, clock.Context{a: 1, unknown: 1}
	_, err := s.Draft(k, creation, seen, nil)
	require.ErrorIs(t, err, merge.ErrParentsMissing)
	creation.Writer = merge.Device
	_, err = s.Draft(k, creation, seen, nil)
	require.NoError(t, err)
}

func neverRepeated(string, clock.Dot) bool { return false }
