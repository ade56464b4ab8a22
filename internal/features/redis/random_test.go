package redis_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/redis"
)

func TestRandomChoicesAreUniformAndFollowFromTheSeed(t *testing.T) {
	const numSeeds = 1200
	var tx redis.Tx
	for command, numOutcomes := range map[string]int{"SPOP s": 4, "SPOP s 3": 24, "SRANDMEMBER s": 4, "SRANDMEMBER s 2": 12, "SRANDMEMBER s -2": 16} {
		outcomes := map[string]int{}
		for seed := range uint64(numSeeds) {
			var first, second redis.Result
			b := batchOf("SADD s a b c d e", "SREM s c", command, "SMEMBERS s")
			b.Seed = seed
			require.NoError(t, tx.Run(redis.Empty(0), b, &first))
			require.NoError(t, tx.Run(redis.Empty(0), b, &second))
			require.Equal(t, first, second)
			replies := string(first.Replies)
			if outcomes[replies]++; strings.HasPrefix(command, "SPOP") {
				for _, member := range []string{"a", "b", "d", "e"} {
					require.Equal(t, 1, strings.Count(replies, member), "each member is either popped or left")
				}
			}
		}
		require.Len(t, outcomes, numOutcomes, command)
		require.Greater(t, slices.Min(slices.Collect(maps.Values(outcomes))), numSeeds/numOutcomes/2, command)
	}
}

func TestSamplesAndSetOperationsAreBounded(t *testing.T) {
	k := largeKeyspace{large: make([]byte, 1<<20)}
	for _, count := range []string{"-25", "-9223372036854775807"} {
		replies, _, _ := k.runOnce(t, false, []string{"SRANDMEMBER", "set", count})
		require.Contains(t, replies, "reply has more than 24 MiB")
	}
	k = largeKeyspace{large: []byte("member"), elapsed: time.Second}
	for _, command := range []string{"SUNIONSTORE", "SINTERSTORE"} {
		replies, _, written := k.runOnce(t, false, append([]string{command, "k"}, slices.Repeat([]string{"set"}, 100_010)...))
		require.Contains(t, replies, "more than a second")
		require.Zero(t, written)
	}
}
