package strong

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

func TestUnknownShardsLeaveNoState(t *testing.T) {
	t.Parallel()
	c, err := NewCore(Config{Name: "a"}, store.NewMemory())
	require.NoError(t, err)
	for id := Data + 1; id < 10; id++ {
		c.deliver(shard.Address{Node: "b", Disc: 2}, &shard.Message{Group: shard.Group{Origin: 9, Shard: id}})
		c.bootstrap.createReplicas(9, []shard.InitialConfig{{Group: shard.Group{Origin: 9, Shard: id}}})
		replies := c.Step(shard.Now{}, Call{ID: uint64(id), Shard: id, Read: Read{Local: true}}).Replies
		require.Len(t, replies, 1)
		require.ErrorIs(t, replies[0].Err, ErrNoReplica)
	}
	require.Empty(t, c.groups)
}
