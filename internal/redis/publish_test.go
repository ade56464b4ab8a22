package redis_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/redis"
)

func TestABatchFromAnOldNodePublishesNoShardedMessage(t *testing.T) {
	b := batchOf("SPUBLISH news sharded", "PUBLISH news ordinary")
	b.MayPublish = true
	b.IsFromOldNode = true
	var r redis.Result
	require.NoError(t, new(redis.Tx).Run(largeKeyspace{}, b, &r))
	require.Contains(t, string(r.Replies), "has no SPUBLISH")
	require.Len(t, r.Messages, 1)
	require.Equal(t, "ordinary", string(r.Messages[0].Payload))
}
