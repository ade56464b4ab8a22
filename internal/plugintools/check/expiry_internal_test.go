package check

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

func TestGeneratedValuesExpireWhereGivenOnesDo(t *testing.T) {
	given := []fixture.Case{{Versions: []plugins.Version{{Value: []byte("a"), Expires: 77}, {Value: []byte("b")}}}}
	g := &generator{Rand: rand.New(rand.NewPCG(1, 1)), corpus: newCorpus(given, nil, 100), runs: 100}
	var expiries []uint64
	for in := range withDeletes(nil, g) {
		for _, v := range in.Versions {
			require.False(t, v.Deleted && v.Expires != 0)
			expiries = append(expiries, v.Expires)
		}
	}
	require.Subset(t, expiries, []uint64{0, 1, 77, plugins.MaxExpires})
}

func TestAConflictWithoutAnExpiryIsSmaller(t *testing.T) {
	in := plugins.Input{Versions: []plugins.Version{{Time: 1, Expires: 7}, {Time: 2, Expires: 8}}}
	require.Contains(t, slices.Collect(smaller(in, 2)), with(in, []plugins.Version{{Time: 1, Expires: 7}, {Time: 2}}))
}
