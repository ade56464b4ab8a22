package tables

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// withLargeString runs a test on a Redis table in which the key "large" has a large string.
func withLargeString(t *testing.T, test func(context.Context, *Store)) {
	t.Helper()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, _ *spyDisk) {
		t.Helper()
		s := New(node)
		require.NoError(t, s.CreateTable(ctx, "t", kv.TableOptions{Type: kv.Redis}))
		require.Equal(t, "*1 +OK", execRedis(ctx, s, "SET large "+strings.Repeat("x", 2*redis.LargeBytes)))
		test(ctx, s)
	})
}

// execRedis runs commands that are separated by semicolons as a transaction, and returns its replies or its error.
func execRedis(ctx context.Context, s *Store, commands string) string {
	b, r := &redis.Batch{Writes: true, IsTransaction: true}, &redis.Result{}
	for command := range strings.SplitSeq(commands, ";") {
		b.Commands = resp.AppendCommand(b.Commands, strings.Fields(command)...)
	}
	ctx, cancel := context.WithTimeout(ctx, redis.Timeout)
	defer cancel()
	if err := s.RedisTables(nil).Run(ctx, "t", b, r); err != nil {
		return err.Error()
	}
	return strings.Join(strings.Fields(string(r.Replies)), " ")
}

// execQueued has transactions wait in the queue, in order and for some time, and returns their replies.
func execQueued(ctx context.Context, s *Store, wait time.Duration, transactions ...string) []string {
	replies := make([]string, len(transactions))
	var group sync.WaitGroup
	s.large.turn <- struct{}{}
	for i, commands := range transactions {
		group.Go(func() { replies[i] = execRedis(ctx, s, commands) })
		<-time.After(time.Millisecond)
		synctest.Wait()
	}
	<-time.After(wait)
	<-s.large.turn
	group.Wait()
	return replies
}

// appendAndRead returns a transaction that appends a byte to the large string, and reads absent keys.
func appendAndRead(prefix string, numKeys int) string {
	commands := []string{"APPEND large y; EXISTS"}
	for i := range numKeys {
		commands = append(commands, fmt.Sprint(prefix, i))
	}
	return strings.Join(commands, " ")
}

// appended returns the reply of appendAndRead when it has added the nth byte.
func appended(n int) string { return fmt.Sprintf("*2 :%d :0", 2*redis.LargeBytes+n) }

func TestQueuedWritersOfALargeValueAreEachAppliedOnceAndInOrder(t *testing.T) {
	t.Parallel()
	withLargeString(t, func(ctx context.Context, s *Store) {
		write := appendAndRead("a", 1)
		require.Equal(t, []string{appended(1), appended(2), appended(3)}, execQueued(ctx, s, 0, write, write, write))
		require.Equal(t, appended(4), execRedis(ctx, s, write))
	})
}

func TestAWriterThatHasWaitedTooLongForALargeValueWritesNothing(t *testing.T) {
	t.Parallel()
	withLargeString(t, func(ctx context.Context, s *Store) {
		write := appendAndRead("a", 1)
		for _, wait := range []time.Duration{redis.Timeout - minGroupTime/2, 2 * redis.Timeout} {
			require.Equal(t, []string{errLargeQueue.Error()}, execQueued(ctx, s, wait, write))
		}
		require.Equal(t, appended(1), execRedis(ctx, s, write))
	})
}

func TestTheLimitsOfATransactionApplyToEachWriterOfALargeValueAlone(t *testing.T) {
	t.Parallel()
	withLargeString(t, func(ctx context.Context, s *Store) {
		const half = shard.MaxKeys / 2
		replies := execQueued(ctx, s, 0, appendAndRead("a", half), appendAndRead("b", half), appendAndRead("c", shard.MaxKeys), appendAndRead("d", 1))
		require.Equal(t, []string{appended(1), appended(2), kv.ErrTxnTooLarge.Error(), appended(3)}, replies)
	})
}
