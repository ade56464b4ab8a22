package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func TestKeyThatWasWrittenSinceItWasChosenIsNotEvicted(t *testing.T) {
	t.Parallel()
	r := open(1)
	chosen, err := r.Set(replica.Write{Key: "k", Value: []byte("old")})
	require.NoError(t, err)
	written, err := r.Set(replica.Write{Key: "k", Value: []byte("new")})
	require.NoError(t, err)
	require.False(t, r.Evict("k", []clock.Dot{chosen.Dot}))
	require.Equal(t, 1, r.Len())
	require.True(t, r.Evict("k", []clock.Dot{written.Dot}))
	require.Empty(t, r.Get("k"))
}
