package fieldstamp_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

func edited(parent fieldstamp.List, time clock.Timestamp, changes ...fieldstamp.Change) fieldstamp.List {
	var u fieldstamp.Union
	u.AddVersion(parent, 0)
	u.AddEdit(changes, time, time-1)
	return u.List()
}

func TestEditInheritsTheStampsOfOtherPlaces(t *testing.T) {
	price, newPrice := fieldstamp.Change{Place: 1, Value: 10}, fieldstamp.Change{Place: 1, Value: 11}
	note := fieldstamp.Change{Place: 2, Value: 20, Kind: fieldstamp.Added}
	require.Equal(t, []fieldstamp.Stamp{{Change: newPrice, Time: 5, Earliest: 4}, {Change: note, Time: 5, Earliest: 4}},
		edited(edited("", 5, price, note), 5, newPrice).Stamps())
}

func TestVersionWithoutStampsVoidsOlderOnesAlsoAfterItIsReplaced(t *testing.T) {
	var replaced fieldstamp.Union
	replaced.AddVersion("", 6)
	require.Empty(t, replaced.List())
	replaced.AddEdit(nil, 9, 9)

	var u fieldstamp.Union
	u.AddVersion(replaced.List(), 9)
	u.AddVersion(edited(edited("", 5, fieldstamp.Change{Place: 1}), 7, fieldstamp.Change{Place: 2}), 7)
	require.Equal(t, []fieldstamp.Stamp{{Place: 2, Time: 7, Earliest: 6}}, u.List().Stamps())
}

func TestFullListDropsAdditionsAndThenTheOldest(t *testing.T) {
	var l fieldstamp.List
	for i := range uint64(130) {
		l = edited(l, clock.Timestamp(1+i), fieldstamp.Change{Place: i}, fieldstamp.Change{Place: 1000 + i, Kind: fieldstamp.Added})
	}
	require.Len(t, l, 8+128*32)
	for i, s := range l.Stamps() {
		require.EqualValues(t, i+2, s.Place)
	}
}

func TestUnionDoesNotDependOnTheOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	lists := make([]fieldstamp.List, 600)
	for i := range lists {
		lists[i] = edited("", 1+clock.Timestamp(rng.IntN(3)), fieldstamp.Change{Place: rng.Uint64N(200), Value: rng.Uint64N(2), Kind: fieldstamp.Kind(rng.IntN(3))})
	}
	shuffled := func() fieldstamp.List {
		var u fieldstamp.Union
		for _, i := range rng.Perm(len(lists)) {
			u.AddVersion(lists[i], 3)
		}
		return u.List()
	}
	want := shuffled()
	for range 20 {
		require.Equal(t, want, shuffled())
	}
}

func TestOnlyANewerChangeThatAnEditCannotHaveSeenIsCertainlyNewer(t *testing.T) {
	t.Parallel()
	const base, edit = 10, 20
	var u fieldstamp.Union
	for place, times := range [][2]clock.Timestamp{{11, 21}, {10, 21}, {11, 20}, {22, 25}, {20, 30}} {
		u.AddEdit([]fieldstamp.Change{{Place: uint64(place), Kind: fieldstamp.Added}}, times[1], times[0])
	}
	list := u.List()
	want := list.Stamps()
	want[0].Earliest, want[4].Earliest = 21, 30
	require.Equal(t, want, list.ForEdit(base, edit).Stamps())
}
