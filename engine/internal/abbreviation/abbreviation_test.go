package abbreviation_test

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

func actor(b int) clock.Actor { return clock.ActorFrom([clock.ActorSize]byte{byte(b)}) }

// drawVector draws from so few actors and counters that two vectors have much in common.
func drawVector(t *rapid.T) (dots []clock.Dot) {
	for b := 1; b <= 8; b++ {
		if n := rapid.SampledFrom([]uint64{1, 1, 1, 2, 0}).Draw(t, "counter"); n > 0 {
			dots = append(dots, clock.Dot{Actor: actor(b), Counter: n})
		}
	}
	return dots
}

func contextOf(dots []clock.Dot) clock.Context {
	out := clock.Context{}
	for _, d := range dots {
		out[d.Actor] = d.Counter
	}
	return out
}

func TestAnyVectorIsRestoredFromAnySet(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		set, vector, named := abbreviation.NewSet(7, drawVector(t)), drawVector(t), actor(rapid.IntRange(1, 8).Draw(t, "named"))
		listed, id := set.Abbreviate(nil, vector, func(a clock.Actor) bool { return a == named })
		require.True(t, slices.IsSortedFunc(listed, clock.Dot.Compare))
		if id == (abbreviation.ID{}) {
			require.Equal(t, vector, listed)
			return
		}
		require.Less(t, len(listed), len(vector))
		require.True(t, set.Shortens(contextOf(vector)))
		whole, part := contextOf(listed), contextOf(listed)
		set.Expand(whole)
		require.Equal(t, contextOf(vector), whole)
		(*abbreviation.Set)(nil).Expand(part)
		require.True(t, whole.CoversAll(part))
		require.Equal(t, whole[named], part[named])
	})
}

// Clients keep contexts across upgrades, so neither the hash nor its encoding may change.
func TestIDIsStable(t *testing.T) {
	id := abbreviation.NewSet(1_800_000_000_000, []clock.Dot{{Actor: actor(1), Counter: 3}, {Actor: actor(2), Counter: 300}}).ID
	require.Equal(t, "0001a3185c50008217af43811f3cf5", hex.EncodeToString(id.Append(nil)))
	require.Equal(t, id, abbreviation.ParseID([abbreviation.IDSize]byte(id.Append(nil))))
}

func TestAbbreviatingAllocatesNothing(t *testing.T) {
	var vector []clock.Dot
	for b := 1; b <= 200; b++ {
		vector = append(vector, clock.Dot{Actor: actor(b), Counter: 1})
	}
	set := abbreviation.NewSet(7, vector[3:])
	require.Zero(t, testing.AllocsPerRun(10, func() {
		set.Abbreviate(make([]clock.Dot, 0, 8), vector, func(clock.Actor) bool { return false })
	}))
}
