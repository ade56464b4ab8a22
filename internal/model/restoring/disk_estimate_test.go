package restoring_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/restoring"
)

func TestDiskEstimateCompressesAsTheStoreDoes(t *testing.T) {
	t.Parallel()
	const total = 1 << 20
	for _, size := range []int{1 << 10, 64 << 10} {
		var noise, zeros restoring.DiskEstimate
		random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
		for range total / size {
			_, _ = random.Read(value)
			noise.Add("k", value)
			zeros.Add("k", make([]byte, size))
		}
		require.InEpsilon(t, total, noise.Bytes(), 0.05)
		require.Greater(t, zeros.Bytes(), int64(total/22))
		require.Less(t, zeros.Bytes(), int64(total/10))
	}
}
