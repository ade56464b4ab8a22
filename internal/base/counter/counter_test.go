package counter_test

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func parse(t *testing.T, value string, stamp uint64) counter.Counter {
	t.Helper()
	c, err := counter.Parse([]byte(value), stamp)
	require.NoError(t, err)
	return c
}

func added(t *testing.T, c counter.Counter, origin, now uint64, by int64) counter.Counter {
	t.Helper()
	c = maps.Clone(c)
	require.NoError(t, c.Add(origin, now, by))
	return parse(t, string(c.Bytes()), now)
}

func merged(t *testing.T, versions ...counter.Counter) int64 {
	t.Helper()
	n, err := counter.Merge(versions).Number()
	require.NoError(t, err)
	return n
}

func TestPlainNumbersAndLinesAreRead(t *testing.T) {
	for value, want := range map[string]int64{"": 0, "7": 7, " -7\r\n": -7, "+7": 7, "-9223372036854775808": math.MinInt64, "ada 3 0\nbob 0 1": 2} {
		require.Equal(t, want, merged(t, parse(t, value, 1)), value)
	}
	for _, value := range []string{"seven", "1.5", "9223372036854775808", "ada 3", "ada -3 0", " 3 0", "7\nada 3 0"} {
		_, err := counter.Parse([]byte(value), 1)
		require.ErrorIs(t, err, counter.ErrSyntax, value)
	}
}

func TestCountBeyond64BitsIsAnError(t *testing.T) {
	c := added(t, added(t, counter.Counter{}, 1, 1, math.MaxInt64), 1, 2, math.MaxInt64)
	_, err := c.Number()
	require.ErrorIs(t, err, counter.ErrRange)
	require.ErrorIs(t, c.Add(1, 3, 2), counter.ErrRange)
}

func TestNumberFromWhichBothSidesCountedCountsOnce(t *testing.T) {
	from := parse(t, "100", 5)
	require.EqualValues(t, 99, merged(t, added(t, from, 1, 10, 2), added(t, from, 2, 10, -3)))
}

func TestLaterPlainNumberResetsTheCounter(t *testing.T) {
	require.EqualValues(t, 7, merged(t, parse(t, "7", 20), added(t, parse(t, "100", 5), 1, 30, 2)))
	require.EqualValues(t, 7, merged(t, added(t, counter.Counter{}, 1, 10, 2), parse(t, "7", 20)))
}

func TestCountingThatBeganFromNothingAfterAPlainNumberIsAdded(t *testing.T) {
	require.EqualValues(t, 9, merged(t, parse(t, "7", 20), added(t, counter.Counter{}, 1, 30, 2)))
}

func TestSidesThatFoldDifferentlyMergeExactlyAndStaySmall(t *testing.T) {
	for seed := range testsize.Pick[uint64](4, 20) {
		r := rand.New(rand.NewPCG(seed, 1))
		c, want, created := counter.Counter{}, int64(0), uint64(1)
		for range 100 {
			sides, closed := []counter.Counter{c, c}, created
			for range r.IntN(8) {
				created++
				side, by, origin := r.IntN(2), r.Int64N(20)-5, created
				if side == 0 && r.IntN(4) == 0 {
					origin = 1 // an incarnation that is never retired
				}
				sides[side], want = added(t, sides[side], origin, created, by), want+by
				sides[side].Fold(func(origin uint64) bool { return origin > 1 && origin <= closed && r.IntN(4) > 0 })
			}
			require.Equal(t, want, merged(t, sides...), "seed %d", seed)
			c = counter.Merge(sides)
			require.Less(t, len(c), 48)
		}
	}
}
