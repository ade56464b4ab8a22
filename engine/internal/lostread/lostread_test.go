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
	require.True(t, list.MayContain(7, 19, nil))
	require.True(t, list.MayContain(7, 19, []clock.Dot{{Counter: 4}}))
	require.False(t, list.MayContain(7, 19, []clock.Dot{{Counter: 5}}))
	require.False(t, list.MayContain(7, 20, nil))
	require.False(t, list.MayContain(8, 19, nil))
}

func TestValueOfAnEarlierTableContainsNoEditOfThisOne(t *testing.T) {
	t.Parallel()
	list := lostread.List{{Key: 7, At: 20}}
	require.True(t, list.MayContain(7, 19, nil))
	require.False(t, list.MayContain(7, 19, []clock.Dot{{Actor: clock.ActorFrom([clock.ActorSize]byte{1}), Counter: 1}}))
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
