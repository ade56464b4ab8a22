package tablerules_test

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/model/tablerules"
)

func TestNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a", "7", "Orders-2_b.c", strings.Repeat("x", 128)} {
		require.True(t, tablerules.IsName(name), name)
	}
	for _, name := range []string{"", ".a", "-a", "a b", "a/b", "a\n", "é", strings.Repeat("x", 129)} {
		require.False(t, tablerules.IsName(name), name)
	}
}

func TestAddRefusesOnlyWhatOverflows(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]int64{{1, 0, 1}, {math.MaxInt64 - 1, 1, math.MaxInt64}, {0, math.MinInt64, math.MinInt64}, {math.MaxInt64, math.MinInt64, -1}} {
		sum, err := tablerules.Add(c[0], c[1])
		require.NoError(t, err)
		require.Equal(t, c[2], sum)
	}
	for _, c := range [][2]int64{{math.MaxInt64, 1}, {math.MinInt64, -1}, {-1, math.MinInt64}} {
		_, err := tablerules.Add(c[0], c[1])
		require.ErrorIs(t, err, counter.ErrRange)
	}
}
