package redis_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/script"
)

// smallLimit leaves 1.75 MiB of room.
const smallLimit = 16 << 20

func TestACommandWithoutMemoryWritesNothingAndSparesTheRestOfItsBatch(t *testing.T) {
	k, memory, other := largeKeyspace{large: make([]byte, 1<<20)}, memlimit.New(smallLimit), []string{"INCR", "n"}
	tx := redis.Tx{Scripts: script.NewRunner(memory)}
	var others int64
	run := func(isTransaction bool, commands ...[]string) []any {
		b, r := redis.Batch{Writes: true, IsTransaction: isTransaction, Memory: memory}, redis.Result{}
		for _, args := range commands {
			b.Commands = resp.AppendCommand(b.Commands, args...)
		}
		require.NoError(t, tx.Run(k, &b, &r))
		word, written := strings.Fields(string(r.Replies))[0], len(maps.Collect(tx.Writes))
		tx.Release()
		require.Equal(t, others, memory.Usage()[memlimit.Requests])
		return []any{word, redis.Count(b.Commands[r.Consumed:]), written}
	}
	for name, command := range map[string][]string{
		"arguments":        append([]string{"EXISTS"}, slices.Repeat([]string{"k"}, 100_000)...),
		"keys":             withNumbers("DEL", 10_000),
		"members":          withNumbers("SADD", 20_000),
		"copies":           {"APPEND", "large", "x"},
		"reply":            {"GETDEL", "large"},
		"reply in script":  {"EVAL", "redis.call('set', 'k', 1) redis.call('mget', 'large', 'large')", "0"},
		"script's strings": {"EVAL", "redis.call('set', 'k', 1) local s = 'x' for i = 1, 22 do s = s .. s end", "0"},
		"script's reply":   {"EVAL", "local t, s = {}, 'x' for i = 1, 16 do s = s .. s end for i = 1, 99 do t[i] = s end return t", "0"},
		"compilation":      {"EVAL", strings.Repeat("f(function() end) ", 200), "0"},
	} {
		// It never fits into the small limit, and into the large one only when others have finished.
		for limit, want := range map[int64]string{smallLimit: "-ERR", 1 << 30: "-UNAVAILABLE"} {
			memory.Set(limit)
			others = memory.Room() - memlimit.New(smallLimit).Room()
			memory.Force(others)
			require.Equal(t, []any{":1", 2, 1}, run(false, other, command, other), name)
			require.Equal(t, []any{want, 1, 0}, run(false, command, other), name)
			require.Equal(t, []any{want, 0, 0}, run(true, other, command, other), name)
			memory.Release(others)
		}
	}
}

func TestAMeasuredReplyIsBuiltWithinItsRoom(t *testing.T) {
	k, tx := largeKeyspace{large: make([]byte, 200_000)}, redis.Tx{}
	for _, isTransaction := range []bool{false, true} {
		for _, command := range []string{"MGET large large k large", "SMEMBERS set", "SSCAN set 0"} {
			b, want, r := batchOf("INCR n", command), redis.Result{}, redis.Result{}
			b.IsTransaction = isTransaction
			require.NoError(t, tx.Run(k, b, &want))

			b.OnlySmallReplies = true
			require.NoError(t, tx.Run(k, b, &r))
			require.True(t, r.NeedsLargeReplies)
			b.OnlySmallReplies, b.ReplyBytes = false, r.NeededBytes()
			require.NoError(t, tx.Run(k, b, &r))
			require.Equal(t, want, r)
			require.Equal(t, b.ReplyBytes, cap(r.Replies))
		}
	}
}

func TestABatchFromAnotherNodeReservesItsOwnReplies(t *testing.T) {
	b, r, tx := batchOf("GETDEL large"), redis.Result{}, redis.Tx{}
	b.Memory = memlimit.New(smallLimit)
	require.NoError(t, tx.Run(largeKeyspace{large: make([]byte, 500_000)}, b, &r))
	require.Len(t, r.Replies, resp.BulkSize(500_000))
	require.Greater(t, b.Memory.Usage()[memlimit.Requests], int64(500_000))
	tx.Release()
	require.Zero(t, b.Memory.Usage()[memlimit.Requests])
}

func TestTheCacheOfScriptsShrinksWithTheLimit(t *testing.T) {
	memory := memlimit.New(memlimit.MinBytes)
	runner := script.NewRunner(memory)
	for _, n := range withNumbers("0", 500) {
		_, err := runner.Load([]byte("return " + n))
		require.NoError(t, err)
	}
	require.InEpsilon(t, 512<<10, memory.Usage()[memlimit.Caches], 0.01)
}
