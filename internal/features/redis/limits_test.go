package redis_test

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// largeKeyspace has a string of the largest size at the key "large", and as the member of "set".
type largeKeyspace struct {
	redis.Empty

	large   []byte
	elapsed time.Duration
}

func (k largeKeyspace) Load(key string) (row redis.Row, _ error) {
	switch key {
	case "large":
		row.Value = value.NewString(k.large)
	case "set":
		row.SetField(value.Author{}, value.Set, k.large, value.NewString(nil))
	case "bug":
		panic("a bug")
	}
	return row, nil
}

func (k largeKeyspace) Elapsed() time.Duration { return k.elapsed }

// runOnce returns the start of the replies, and how many commands are left and keys were written.
func (k largeKeyspace) runOnce(t *testing.T, isTransaction bool, commands ...[]string) (replies string, left, written int) {
	t.Helper()
	b, r, tx := redis.Batch{Writes: true, IsTransaction: isTransaction}, redis.Result{}, redis.Tx{}
	for _, args := range commands {
		b.Commands = resp.AppendCommand(b.Commands, args...)
	}
	require.NoError(t, tx.Run(k, &b, &r))
	require.Less(t, cap(r.Replies), 2*redis.MaxBytes)
	for range tx.Writes {
		written++
	}
	return string(r.Replies[:min(len(r.Replies), 200)]), redis.Count(b.Commands[r.Consumed:]), written
}

func withNumbers(command string, n int) []string {
	args := []string{command}
	for i := range n {
		args = append(args, strconv.Itoa(i))
	}
	return args
}

func TestACommandBeyondALimitWritesNothingAndSparesTheRestOfItsBatch(t *testing.T) {
	k, other := largeKeyspace{large: make([]byte, redis.MaxValueBytes)}, []string{"INCR", "n"}
	text := string(k.large)
	for _, tc := range []struct {
		limit   string
		command []string
	}{
		{"at most 8384512 bytes", []string{"APPEND", "large", "x"}},
		{"at most 8384512 bytes", []string{"HSET", "h", "f", "v", "g", text}},
		{"at most 10000 keys", withNumbers("MSET", 20_002)},
		{"and 24 MiB", []string{"MSET", "a", text, "b", text, "c", text, "d", text}},
		{"at most 100000 keys", withNumbers("DEL", 100_001)},
		{"reply has more than 24 MiB", append([]string{"MGET"}, slices.Repeat([]string{"large"}, 10_000)...)},
	} {
		replies, left, written := k.runOnce(t, false, other, tc.command, other)
		require.Equal(t, []any{":1\r\n", 2, 1}, []any{replies, left, written})

		replies, left, written = k.runOnce(t, false, tc.command, other)
		require.Contains(t, replies, tc.limit)
		require.Equal(t, []int{1, 0}, []int{left, written})

		replies, left, written = k.runOnce(t, true, other, tc.command, other)
		require.True(t, strings.HasPrefix(replies, "-ERR"))
		require.Equal(t, []int{0, 0}, []int{left, written})
	}
}

func TestASlowBatchEndsEarlyAndASlowTransactionFails(t *testing.T) {
	k := largeKeyspace{large: make([]byte, 1<<20), elapsed: time.Second}
	commands := [][]string{{"APPEND", "large", "x"}, {"INCR", "n"}}
	_, left, written := k.runOnce(t, false, commands...)
	require.Equal(t, []int{1, 1}, []int{left, written})

	replies, _, written := k.runOnce(t, true, commands...)
	require.Contains(t, replies, "more than a second")
	require.Zero(t, written)
}

func TestAPatternThatBacktracksTooMuchIsStopped(t *testing.T) {
	k := largeKeyspace{large: make([]byte, 1<<20)}
	replies, _, _ := k.runOnce(t, false, []string{"SSCAN", "set", "0", "MATCH", "*" + strings.Repeat("?", 2000) + "x"})
	require.Contains(t, replies, "too long to match")
}

func batchOf(commands ...string) *redis.Batch {
	b := &redis.Batch{Writes: true}
	for _, command := range commands {
		b.Commands = resp.AppendCommand(b.Commands, strings.Fields(command)...)
	}
	return b
}

func TestABatchWithoutRoomForItsRepliesDoesNothing(t *testing.T) {
	k, tx, r := largeKeyspace{large: make([]byte, 1<<20)}, redis.Tx{}, redis.Result{}
	b := batchOf("INCR n", "GETDEL large")
	b.OnlySmallReplies = true
	require.NoError(t, tx.Run(k, b, &r))
	require.True(t, r.NeedsLargeReplies)
	require.InEpsilon(t, 1<<20, r.NeededBytes(), 0.05)
	require.Empty(t, maps.Collect(tx.Writes))

	b.OnlySmallReplies = false
	require.NoError(t, tx.Run(k, b, &r))
	require.False(t, r.NeedsLargeReplies)
	require.Len(t, maps.Collect(tx.Writes), 2)
}

func TestATransactionStopsBeforeItsDeadline(t *testing.T) {
	tx, b := redis.Tx{Deadline: time.Now()}, batchOf("APPEND large x", "INCR n")
	b.IsTransaction = true
	require.ErrorIs(t, tx.Run(largeKeyspace{large: make([]byte, 1<<20)}, b, &redis.Result{}), context.DeadlineExceeded)
}

func TestAPanicFailsOnlyItsBatch(t *testing.T) {
	tx, r := redis.Tx{}, redis.Result{}
	require.ErrorContains(t, tx.Run(largeKeyspace{}, batchOf("INCR n", "GET bug"), &r), "a bug")
	require.NoError(t, tx.Run(largeKeyspace{}, batchOf("INCR n"), &r))
	require.Equal(t, ":1\r\n", string(r.Replies))
}

func TestABatchRunsItsFirstCommandEvenIfItsWatchesWereSlow(t *testing.T) {
	k, r := largeKeyspace{large: make([]byte, 1<<20), elapsed: time.Second}, redis.Result{}
	b := batchOf("STRLEN large")
	b.Watches = []redis.Watch{{Key: []byte("large")}}
	require.NoError(t, new(redis.Tx).Run(k, b, &r))
	require.Equal(t, ":1048576\r\n", string(r.Replies))
}
