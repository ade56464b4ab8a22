package bufpool_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/bufpool"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestBuffersHaveTheRequestedLengthAndWasteAtMostHalf(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		n := random.IntN(1 << random.IntN(22))
		b := bufpool.Get(n)
		require.Len(t, b, n)
		require.LessOrEqual(t, cap(b), 2*n)
		bufpool.Put(b[random.IntN(n+1):])
	}
}

func isReused(size, header int) bool {
	for range 100 { // the pool may drop any buffer
		payload := bufpool.Get(size)[header:]
		bufpool.Put(payload)
		if &bufpool.Get(size)[0] == &payload[0] {
			return true
		}
	}
	return false
}

func TestBufferIsReusedWithoutItsHeader(t *testing.T) {
	require.True(t, isReused(100_000, 35))
	require.True(t, isReused(65_000, 35), "just below a power of two")
}

func TestSmallBufferCostsOnlyItsOwnAllocation(t *testing.T) {
	testsize.SkipUnderRace(t)
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { bufpool.Put(bufpool.Get(100)) }), 1.0)
}
