package lostread_test

import (
	"os"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/lostread"
)

func TestNoteConcernsOnlyEarlierWritesOfItsKey(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/list.cbor")
	require.NoError(t, err)
	var list lostread.List
	require.NoError(t, cbor.Unmarshal(sample, &list))
	require.Equal(t, lostread.List{{Key: 7, Counter: 5, At: 20}}, list)
	require.True(t, list.MayContain(7, lostread.Repetition{MadeAt: 19}))
	require.True(t, list.MayContain(7, lostread.Repetition{MadeAt: 19, Read: []clock.Dot{{Counter: 4}}}))
	require.False(t, list.MayContain(7, lostread.Repetition{MadeAt: 19, Read: []clock.Dot{{Counter: 5}}}))
	require.False(t, list.MayContain(7, lostread.Repetition{MadeAt: 20}))
	require.False(t, list.MayContain(8, lostread.Repetition{MadeAt: 19}))
}

func TestValueOfAnEarlierTableContainsNoLaterEdit(t *testing.T) {
	t.Parallel()
	list := lostread.List{{Key: 7, At: 20}}
	require.True(t, list.MayContain(7, lostread.Repetition{MadeAt: 120, ReadAt: 10}), "its clock may be ahead")
	require.False(t, list.MayContain(7, lostread.Repetition{MadeAt: 120, ReadAt: 20}), "it has read something later")
	require.False(t, list.MayContain(7, lostread.Repetition{MadeAt: 20 + clock.MaxDrift.Milliseconds()}))
	require.True(t, list.MayContain(7, lostread.Repetition{MadeAt: 19}))
	require.False(t, list.MayContain(7, lostread.Repetition{MadeAt: 19, Read: []clock.Dot{{Actor: clock.ActorFrom([clock.ActorSize]byte{1}), Counter: 1}}}))
}

func TestListKeepsItsNewestNotesOnce(t *testing.T) {
	t.Parallel()
	var list lostread.List
	for i := range 100 {
		note := lostread.Note{Key: lostread.Key(i), At: int64(i)}
		list = list.With(note).With(note)
	}
	require.Len(t, list, 64)
	require.EqualValues(t, 36, list[63].At)
}
