package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// ancestryOfTen returns an ancestry with ten entries, of which those at the given indexes are not
// linear.
func ancestryOfTen(size int, beside ...int) Ancestry {
	var p Ancestry
	for i := range 10 {
		v := Version{Dot: clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{1}), Counter: uint64(i + 1)}, Stamp: clock.Timestamp(i + 1), Value: make([]byte, size)}
		p.ancestors = append(p.ancestors, ancestorRef{&Ancestor{Version: v}, true})
	}
	for _, i := range beside {
		p.ancestors[i].linear = false
	}
	return p
}

func TestAncestryIsCutAtALinearAncestor(t *testing.T) {
	p := ancestryOfTen(1, 3, 4)
	p.limit()
	require.Len(t, p.ancestors, maxAncestors)
	require.Equal(t, 3, p.gap)
	require.True(t, p.ancestors[p.gap-1].linear)
	require.Equal(t, uint64(6), p.ancestors[p.gap].Dot.Counter, "what follows the gap is the newest that there is room for")
}

func TestAncestryFitsIntoAMessage(t *testing.T) {
	for size, want := range map[int][]uint64{
		maxAncestryBytes / 8:   {1, 2, 3, 4, 5, 8, 9, 10},
		maxAncestryBytes / 2:   {1, 2},
		maxAncestryBytes:       {1},
		maxAncestryBytes*2 - 1: nil,
	} {
		p := ancestryOfTen(size)
		p.limit()
		var kept []uint64
		for _, e := range p.ancestors {
			kept = append(kept, e.Dot.Counter)
		}
		require.LessOrEqual(t, p.size(), maxAncestryBytes)
		require.LessOrEqual(t, p.gap, len(p.ancestors))
		require.Equal(t, want, kept, size)
	}
}
