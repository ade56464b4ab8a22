package redisserver_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/redisserver"
	"github.com/kvnode/kvnode/kv"
)

// smallLimit leaves 1.75 MiB of room for large requests, and a budget of 1 MiB for the connections.
const smallLimit = 16 << 20

func succeed(context.Context, *redis.Batch) error { return nil }

// withSmallLimit runs a test, and checks that all memory is returned once the server has closed.
func withSmallLimit(t *testing.T, test func(t *testing.T, s *redisserver.Server, l pipeListener, memory *memlimit.Limit)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		memory := memlimit.New(smallLimit)
		var s *redisserver.Server
		t.Cleanup(func() {
			require.Zero(t, memory.Usage()[memlimit.Requests])
			require.Zero(t, s.Stats().BufferedBytes)
		})
		s, l := start(t, memory, succeed)
		test(t, s, l, memory)
	})
}

func receiveLength(c *client.Conn) int {
	reply, _ := c.Receive()
	return len(reply)
}

func TestARequestWithoutRoomIsRefusedAndSkipped(t *testing.T) {
	for name, command := range map[string]string{
		"a large value":        "SET k " + strings.Repeat("v", 2<<20),
		"many large arguments": "MSET" + strings.Repeat(" k "+strings.Repeat("v", 10_000), 200),
		"many tiny arguments":  "MGET" + strings.Repeat(" k", 30_000),
		"a long list":          "DEL" + strings.Repeat(" k", 300_000),
		"a large reply":        "GET 2000000",
		"one key many times":   "MGET" + strings.Repeat(" 100000", 100),
	} {
		withSmallLimit(t, func(t *testing.T, s *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
			t.Helper()
			c := l.dial()
			require.Equal(t, []string{"v", "ERR", "vv"}, pipeline(c, "GET 1", command, "GET 2"), "%s never fits", name)

			memory.Set(1 << 30)
			began, others := time.Now(), memory.Room()-1<<20
			memory.Force(others)
			require.Equal(t, []string{"v", "UNAVAILABLE", "vv"}, pipeline(c, "GET 1", command, "GET 2"), name)
			require.Less(t, time.Since(began), time.Second, name)
			memory.Release(others)
			synctest.Wait()
			require.Zero(t, memory.Usage()[memlimit.Requests], name)
			require.EqualValues(t, 1, s.Stats().Unavailable, name)
			require.EqualValues(t, 6, s.Stats().Commands, name)
		})
	}
}

func TestAFullNodeTakesOneLegalValueAndRefusesLargerOnesPermanently(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, _ *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
		t.Helper()
		memory.Set(memlimit.MinBytes)
		memory.Track(memlimit.Tables, memory.DataShare)
		c, largest := l.dial(), strings.Repeat("v", redis.MaxValueBytes-100)
		require.Equal(t, []string{"OK", "OK"}, pipeline(c, "SET k "+largest, "SET k "+largest+" EX 10"))
		require.Equal(t, []string{"2"}, pipeline(c, "HSET h a "+largest[:7<<20]+" b "+largest[:10_000]))
		require.Equal(t, []string{"OK", "QUEUED", "QUEUED", "[OK"}, pipeline(c, "MULTI", "SET k "+largest, "EXPIRE k 10", "EXEC"))
		require.Len(t, pipeline(c, "SET 8000000 "+largest+" GET")[0], 8_000_000)

		for want, command := range map[string][]string{
			"ERR a string, hash or set has at most":    {"SET", "k", strings.Repeat("v", 9<<20)},
			"ERR a command or transaction has at most": {"SET", "k", strings.Repeat("v", 25<<20)},
			"split it, or raise --max-memory":          {"MSET", "a", largest, "b", largest},
		} {
			go func() { _ = c.Send(command) }()
			reply, _ := c.Receive()
			require.Contains(t, reply, want)
			require.NotContains(t, reply, "try again")
		}
	})
}

func TestLargeRequestsAndRepliesPassWhileThereIsRoom(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, _ *redisserver.Server, l pipeListener, _ *memlimit.Limit) {
		t.Helper()
		set, text := "SET k "+strings.Repeat("v", 400_000)+" EX 10", strings.Repeat("v", 400_000)
		replies := pipeline(l.dial(), set, set, "GET 1", "GET 400000", "GET 400000", "GET 400000", "GET 2")
		require.Equal(t, "OK OK v large large large vv", strings.ReplaceAll(strings.Join(replies, " "), text, "large"))

		lengths := make(chan int)
		for range 20 {
			go func() {
				c := l.dial()
				_ = c.Send([]string{"GET", "1000000"})
				lengths <- receiveLength(c)
			}()
		}
		for range 20 {
			require.Equal(t, 1_000_000, <-lengths, "they take turns")
		}
	})
}

func TestReusedBuffersDoNotMixTheDataOfClients(t *testing.T) {
	l, results := serve(t, succeed), make(chan bool)
	for _, letter := range "abcdefgh" {
		go func() {
			text := strings.Repeat(string(letter), 300_000)
			replies := pipeline(l.dial(), slices.Repeat([]string{"ECHO " + text, "GET 300000"}, 10)...)
			results <- slices.Equal(replies, slices.Repeat([]string{text, strings.Repeat("v", 300_000)}, 10))
		}()
	}
	for range 8 {
		require.True(t, <-results)
	}
}

func TestATransactionWithoutRoomIsDiscarded(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, _ *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
		t.Helper()
		c, set := l.dial(), "SET k "+strings.Repeat("v", 10_000)
		transaction := func(n int) []string {
			return slices.Compact(pipeline(c, slices.Concat([]string{"MULTI"}, slices.Repeat([]string{set}, n), []string{"EXEC"})...))
		}
		require.Equal(t, []string{"OK", "QUEUED", "ERR", "QUEUED", "EXECABORT"}, transaction(300))
		memory.Force(1 << 20)
		require.Equal(t, []string{"OK", "QUEUED", "UNAVAILABLE"}, transaction(25))
		memory.Release(1 << 20)
		require.Equal(t, []string{"OK", "QUEUED", "[OK"}, transaction(25))
		require.Equal(t, []string{"OK", "ERR", "EXECABORT"}, pipeline(c, "MULTI", "SET k "+strings.Repeat("v", 2<<20), "EXEC"))
	})
}

func TestAPipelineWaitsForRoomOnlyOnce(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, _ *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
		t.Helper()
		require.NoError(t, memory.TryReserve(1<<20))
		defer memory.Release(1 << 20)
		began := time.Now()
		replies := pipeline(l.dial(), slices.Repeat([]string{"GET 1000000", "GET 1"}, 10)...)
		require.Equal(t, slices.Repeat([]string{"UNAVAILABLE", "v"}, 10), replies)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestAStalledClientIsClosedOnlyWhenOthersNeedItsMemory(t *testing.T) {
	for _, input := range []string{
		"GET 1200000\r\n",
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$400000\r\n" + strings.Repeat("v", 100_000),
	} {
		withSmallLimit(t, func(t *testing.T, s *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
			t.Helper()
			_, err := l.dial().Write([]byte(input))
			require.NoError(t, err)
			<-time.After(time.Minute)
			require.Zero(t, s.Stats().Dropped)
			require.Greater(t, memory.Usage()[memlimit.Requests], int64(1_200_000))

			began := time.Now()
			require.Len(t, pipeline(l.dial(), "GET 1000000")[0], 1_000_000)
			require.Less(t, time.Since(began), time.Second/2)
			require.EqualValues(t, 1, s.Stats().Dropped)
		})
	}
}

func TestASlowReaderOfALongPipelineIsNotClosed(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, s *redisserver.Server, l pipeListener, _ *memlimit.Limit) {
		t.Helper()
		c := l.dial()
		go func() { _ = c.Send(slices.Repeat([][]string{{"GET", "20000"}}, 200)...) }()
		for range 200 {
			<-time.After(50 * time.Millisecond)
			require.Equal(t, 20_000, receiveLength(c))
			require.Less(t, s.Stats().BufferedBytes, int64(3<<20))
		}
	})
}

func TestAClientThatCannotFinishItsPipelineIsClosed(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, s *redisserver.Server, l pipeListener, _ *memlimit.Limit) {
		t.Helper()
		began := time.Now()
		require.ErrorIs(t, l.dial().Send(slices.Repeat([][]string{{"GET", "1000"}}, 20_000)...), io.ErrClosedPipe)
		require.InDelta(t, 10, time.Since(began).Seconds(), 1)
		synctest.Wait()
		require.EqualValues(t, 1, s.Stats().Dropped)
	})
}

func TestStalledRepliesDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting atomic.Int64
		l := serve(t, func(ctx context.Context, b *redis.Batch) error {
			if b.Writes && !b.OnlySmallReplies { // like a write that is not acknowledged
				waiting.Add(1)
				<-ctx.Done()
			}
			return ctx.Err()
		})
		for range 16 {
			require.NoError(t, l.dial().Send([]string{"GETDEL", "200000"}))
			require.NoError(t, l.dial().Send([]string{"GET", "200000"})) // and never read
		}
		synctest.Wait()
		require.EqualValues(t, 16, waiting.Load())
		began := time.Now()
		require.Len(t, pipeline(l.dial(), "GET 200000")[0], 200_000)
		require.Zero(t, time.Since(began))
	})
}

func TestSubscribersShareALargeMessage(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, _ *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
		t.Helper()
		var subscribers []*client.Conn
		for range 20 {
			subscribers = append(subscribers, l.dial())
			pipeline(subscribers[len(subscribers)-1], "SUBSCRIBE c")
		}
		require.Equal(t, []string{"20"}, pipeline(l.dial(), "PUBLISH c "+strings.Repeat("m", 200_000)))
		synctest.Wait()
		require.InDelta(t, 200_000, memory.Usage()[memlimit.Requests], 100)
		for _, c := range subscribers {
			require.Equal(t, 200_000+len("[message c ]"), receiveLength(c))
		}
	})
}

func TestSubscriptionsAndIdleBuffersStayWithinTheirBudget(t *testing.T) {
	withSmallLimit(t, func(t *testing.T, s *redisserver.Server, l pipeListener, memory *memlimit.Limit) {
		t.Helper()
		for range 40 {
			replies := pipeline(l.dial(), slices.Repeat([]string{"SET k " + strings.Repeat("v", 1000), "GET 1000"}, 150)...)
			require.Len(t, replies[299], 1000)
		}
		synctest.Wait()
		require.Positive(t, memory.Usage()[memlimit.Connections])
		require.Less(t, memory.Usage()[memlimit.Connections], int64(smallLimit/16))
		require.Equal(t, []string{"UNAVAILABLE"}, pipeline(l.dial(), "SUBSCRIBE"+strings.Repeat(" c", 2000)))
		require.Zero(t, s.Stats().Dropped)
	})
}

func TestAFullNodeRefusesOnlyTheCommandsOfAPipelineThatAddData(t *testing.T) {
	var attempts atomic.Int64
	s, l := start(t, nil, func(_ context.Context, b *redis.Batch) error {
		if attempts.Add(1); strings.Contains(string(b.Commands), "SET") {
			return kv.ErrMemoryFull
		}
		return nil
	})
	c := l.dial()
	require.Equal(t, []string{"1", "OOM", "OOM", "0", "1", "v", "OOM"}, pipeline(c, "DEL 1", "SET a 1", "HSET h f v", "HDEL h f", "EXPIRE 2 9", "GET 1", "SET b 1"))
	require.EqualValues(t, 3, attempts.Load())
	require.Equal(t, []string{"OK", "QUEUED", "QUEUED", "OOM"}, pipeline(c, "MULTI", "DEL a", "SET a 1", "EXEC"))
	require.EqualValues(t, 4, s.Stats().OutOfMemory)
}
