package redis_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// oneKey is a table in which the key k has a string, and the version 7.
type oneKey struct {
	redis.Empty

	text string
}

func (o oneKey) Load(key string) (row redis.Row, _ error) {
	if key == "k" {
		row.Value = value.NewString([]byte(o.text))
	}
	return row, nil
}

func (oneKey) Version(string) uint64 { return 7 }

func callOf(commands ...string) redis.Call {
	b := &redis.Batch{Writes: true}
	for _, command := range commands {
		b.Commands = resp.AppendCommand(b.Commands, strings.Fields(command)...)
	}
	return redis.Call{Batch: b, Result: &redis.Result{}}
}

func writtenTexts(tx *redis.Tx) map[string]string {
	texts := map[string]string{}
	for key, row := range tx.Writes {
		texts[key] = string(row.Text())
	}
	return texts
}

func TestOnlyABatchThatWritesMuchMoreThanItSendsIsLarge(t *testing.T) {
	long := strings.Repeat("x", 2*redis.LargeBytes)
	for command, isLarge := range map[string]bool{
		"APPEND k y": true, "EXPIRE k 100": true, "SET k " + long: false, "DEL k": false, "STRLEN k": false, "SET other y": false,
	} {
		tx, c := redis.Tx{LargeBytes: redis.LargeBytes}, callOf(command)
		if err := tx.Run(oneKey{text: long}, c.Batch, c.Result); isLarge {
			require.ErrorAs(t, err, new(*redis.LargeWriteError), command)
		} else {
			require.NoError(t, err, "%.20s", command)
		}
	}
}

func TestBatchesOfAGroupSeeEarlierWritesAndHaveTheirOwnReplies(t *testing.T) {
	calls := []redis.Call{callOf("APPEND k b"), callOf("APPEND k c"), callOf("APPEND k d"), callOf("GET k", "GET absent")}
	for _, c := range []redis.Call{calls[0], calls[2]} {
		c.Batch.IsTransaction, c.Batch.Watches = true, []redis.Watch{{Key: []byte("k"), Version: 7}}
	}
	calls[3].Batch.IsRESP3 = true
	var tx redis.Tx
	n, err := tx.RunGroup(oneKey{text: "a"}, calls)
	require.NoError(t, err)
	require.Len(t, calls, n)
	for i, want := range []string{"*1\r\n:2\r\n", ":3\r\n", "*-1\r\n", "$3\r\nabc\r\n_\r\n"} {
		require.Equal(t, want, string(calls[i].Result.Replies))
	}
	require.Equal(t, map[string]string{"k": "abc"}, writtenTexts(&tx))
}

func TestABatchThatExceedsALimitLeavesNothingInItsGroup(t *testing.T) {
	calls := []redis.Call{callOf("APPEND k b"), callOf("APPEND k c", "SET other "+strings.Repeat("x", redis.MaxValueBytes+1)), callOf("APPEND k d")}
	calls[1].Batch.IsTransaction = true
	var tx redis.Tx
	n, err := tx.RunGroup(oneKey{text: "a"}, calls)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, map[string]string{"k": "ab"}, writtenTexts(&tx))

	n, err = tx.RunGroup(oneKey{text: "ab"}, calls[1:])
	require.NoError(t, err)
	require.Equal(t, 2, n)
	require.Contains(t, string(calls[1].Result.Replies), "nothing was written")
	require.Equal(t, map[string]string{"k": "abd"}, writtenTexts(&tx))
}

// The keyspace Empty has no timestamps, like that of a strong table.
func TestAddingManyMembersWithoutTimestampsDoesNotCopyTheSetForEach(t *testing.T) {
	const members = 2000
	command := []string{"SADD s"}
	for i := range members {
		command = append(command, fmt.Sprintf("%036d", i))
	}
	c := callOf(strings.Join(command, " "))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, new(redis.Tx).Run(redis.Empty(0), c.Batch, c.Result))
	runtime.ReadMemStats(&after)
	require.Equal(t, fmt.Sprintf(":%d\r\n", members), string(c.Result.Replies))
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(members*4<<10))
}

func TestAGroupHasAllBatchesForItsKeysAndFewBytes(t *testing.T) {
	sizes := map[string]int{"a": 3 << 20, "b": 3 << 20, "c": 1 << 20, "huge": 8 << 20}
	largeWrite := func(key string) *redis.LargeWriteError { return &redis.LargeWriteError{Key: key, Bytes: sizes[key]} }
	group, rest := redis.NextGroup(strings.Fields("a b a huge c b a"), largeWrite)
	require.Equal(t, "[a a c a] [b huge b]", fmt.Sprint(group, rest))
	group, rest = redis.NextGroup(strings.Fields("huge c huge"), largeWrite)
	require.Equal(t, "[huge huge] [c]", fmt.Sprint(group, rest))
}

func TestGroupsArePacedOnlyWhileOthersWrite(t *testing.T) {
	var p redis.Pacer
	now := time.Unix(1000, 0)
	require.Zero(t, p.Pause(now, 10*time.Millisecond, 1))
	require.Equal(t, 30*time.Millisecond, p.Pause(now, 10*time.Millisecond, 3))
	require.Equal(t, 250*time.Millisecond, p.Pause(now.Add(time.Second), time.Second, 4))
	require.Zero(t, p.Pause(now.Add(3*time.Second), 10*time.Millisecond, 5))
}
