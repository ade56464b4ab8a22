package keyed

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

type item struct {
	key  string
	hash Hash
}

func (it *item) hasKeyOf(other *item) bool { return it.key == other.key }

func TestIndexBehavesLikeAMapAndShrinks(t *testing.T) {
	t.Parallel()
	var x Index[*item]
	want, rnd := map[string]*item{}, rand.New(rand.NewPCG(1, 2))
	for i := range 40_000 {
		it := &item{key: strconv.Itoa(rnd.IntN(500))}
		old, isGrowing := want[it.key], i/4000%2 == 0
		require.Same(t, old, x.Find(it.key, it.hasKeyOf))
		switch {
		case i == 9000:
			x.Clear()
			clear(want)
		case isGrowing && i%3 > 0:
			at, hash := x.Enter(it.key, it.hasKeyOf)
			require.Same(t, old, *at)
			*at, it.hash, want[it.key] = it, hash, it
		case old != nil:
			require.True(t, x.Replace(old.hash, old, it))
			require.False(t, x.Replace(old.hash, old, nil))
			require.True(t, x.Replace(old.hash, it, nil))
			delete(want, it.key)
		}
		require.Equal(t, len(want), x.Len())
		require.LessOrEqual(t, len(x.slots), max(minSlots, maxSlotsPerKey*len(want)))
	}
}
