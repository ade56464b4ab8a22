package feed_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

func TestIntersectionHasTheKeysOfBothSets(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(n int) string { return strconv.FormatInt(int64(n+1), 2)[1:] }
	draw := func() access.Keys {
		prefixes := make([]string, random.IntN(6))
		for i := range prefixes {
			prefixes[i] = word(random.IntN(15))
		}
		return feed.KeysWith(prefixes...)
	}
	for range 500 {
		a, b := draw(), draw()
		both := feed.Intersect(a, b)
		require.Equal(t, feed.KeysWith(feed.PrefixesOf(both)...), both)
		for n := range 31 {
			require.Equal(t, a.Has(word(n)) && b.Has(word(n)), both.Has(word(n)), "%v and %v", a, b)
		}
	}
}

func TestPrefixesAreBounded(t *testing.T) {
	long := strings.Repeat("x", 1024)
	for _, prefixes := range [][]string{{"\xff"}, {long + "x"}, slices.Repeat([]string{long}, 129), make([]string, 2049)} {
		require.ErrorIs(t, feed.Request{Followed: &access.Keys{Prefixes: prefixes}}.Validate(), feed.ErrMalformed)
	}
}

func TestHasKeyAgreesWithAnUnsortedList(t *testing.T) {
	t.Parallel()
	var unsorted access.Keys
	for i := 300; i > 100; i -= 2 {
		unsorted.Prefixes = append(unsorted.Prefixes, strconv.Itoa(i))
	}
	sorted := feed.KeysWith(unsorted.Prefixes...)
	for i := range 4000 {
		key := strconv.Itoa(i)
		require.Equal(t, unsorted.Has(key), feed.HasKey(sorted, key), key)
	}
	require.True(t, feed.HasKey(access.Keys{All: true}, "k"))
}
