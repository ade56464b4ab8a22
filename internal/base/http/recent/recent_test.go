package recent_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/http/recent"
)

func TestClientHasEveryValueThatTheNodeExpects(t *testing.T) {
	t.Parallel()
	const numKeys = 400
	var node, client recent.Values[int, int]
	r, numHits := rand.New(rand.NewPCG(1, 1)), 0
	for i := 1; i < 50_000; i++ {
		key, size := r.IntN(numKeys), 1<<r.IntN(21)
		if expected := node.Get(key); expected != 0 {
			require.Equal(t, expected, client.Get(key))
			numHits++
		}
		switch {
		case i%5000 == 0: // the client resumes at another node
			node = recent.Values[int, int]{}
		case size < 4:
			node.Remove(key)
			client.Remove(key)
		default:
			node.Put(key, i, size+r.IntN(100_000))
			client.Put(key, i, size)
			require.Equal(t, i, client.Get(key))
			require.LessOrEqual(t, client.Bytes(), recent.MaxBytes)
		}
	}
	require.Greater(t, numHits, 5000)
}
