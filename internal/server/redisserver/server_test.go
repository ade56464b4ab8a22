package redisserver_test

// These tests use a virtual clock, and tables that misbehave on demand. Those with real nodes are in
// internal/dev/test/systemtest.

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/server/redisserver"
	"github.com/kvnode/kvnode/kv"
)

// fakeTables runs each batch on a sizedKeyspace, unless before fails.
type fakeTables struct {
	redis.Tables

	before func(context.Context, *redis.Batch) error
}

func (f fakeTables) Run(ctx context.Context, _ string, b *redis.Batch, r *redis.Result) error {
	if err := f.before(ctx, b); err != nil {
		return err
	}
	var tx redis.Tx
	defer tx.Release()
	return tx.Run(sizedKeyspace{}, b, r)
}

// sizedKeyspace has a string of that many bytes at each key that is a number, and nothing else.
type sizedKeyspace struct{ redis.Empty }

func (sizedKeyspace) Load(key string) (row redis.Row, _ error) {
	if size, isNumber := resp.ParseInt([]byte(key)); isNumber {
		row.Value = value.NewString(bytes.Repeat([]byte{'v'}, int(size)))
	}
	return row, nil
}

type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return nil }

func serve(t *testing.T, before func(context.Context, *redis.Batch) error) pipeListener {
	t.Helper()
	_, l := start(t, nil, before)
	return l
}

func start(t *testing.T, memory *memlimit.Limit, before func(context.Context, *redis.Batch) error) (*redisserver.Server, pipeListener) {
	t.Helper()
	l, s := make(pipeListener), redisserver.New(redisserver.Config{
		Gateway:     gateway.New(gateway.Config{Redis: fakeTables{before: before}}),
		Connections: gateway.NewConnections(100, slog.Default()), Logger: slog.New(slog.DiscardHandler), Memory: memory,
	})
	s.Start(l, nil)
	t.Cleanup(s.Close)
	return s, l
}

func (l pipeListener) dial() *client.Conn {
	near, far := net.Pipe()
	l <- far
	return &client.Conn{Conn: near}
}

// pipeline returns the first word of each reply, which is empty if the connection has failed.
func pipeline(c *client.Conn, commands ...string) (replies []string) {
	var all [][]string
	for _, command := range commands {
		all = append(all, strings.Fields(command))
	}
	go func() { _ = c.Send(all...) }()
	for range commands {
		reply, _ := c.Receive()
		word, _, _ := strings.Cut(reply, " ")
		replies = append(replies, word)
	}
	return replies
}

func TestALongPipelineWaitsOnlyOnceForATableThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		c := serve(t, func(ctx context.Context, b *redis.Batch) error {
			if !b.Writes {
				return nil
			}
			<-ctx.Done()
			return kv.ErrNoQuorum
		}).dial()
		require.Equal(t, []string{"UNAVAILABLE"}, slices.Compact(pipeline(c, slices.Repeat([]string{"INCR n"}, 10_000)...)))
		require.Equal(t, redis.Timeout, time.Since(began))
		require.Equal(t, []string{"nil"}, pipeline(c, "GET n"), "the next request has its own deadline")
	})
}

func TestALongPipelineThatMakesProgressHasNoErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, func(context.Context, *redis.Batch) error {
			<-time.After(20 * time.Millisecond)
			return nil
		}).dial()
		replies := pipeline(c, slices.Repeat([]string{"MULTI", "INCR n", "EXEC"}, 1000)...)
		require.Equal(t, slices.Repeat([]string{"OK", "QUEUED", "[1]"}, 1000), replies)
	})
}

func TestARefusedCommandFailsItsPipelineOnlyIfTheOutcomeIsUnknown(t *testing.T) {
	for cause, want := range map[error][]string{
		kv.ErrDiskFull:   {"UNAVAILABLE", "0", "nil"},
		kv.ErrMemoryFull: {"OOM", "0", "nil"},
		errors.Join(kv.ErrNotAcknowledged, kv.ErrMemoryFull): {"INDOUBT", "INDOUBT", "INDOUBT"},
		kv.ErrTxnTooLarge: {"ERR", "0", "nil"},
		errors.Join(kv.ErrNotAcknowledged, kv.ErrDiskFull): {"INDOUBT", "INDOUBT", "INDOUBT"},
	} {
		c := serve(t, func(_ context.Context, b *redis.Batch) error {
			if strings.Contains(string(b.Commands), "SET") {
				return cause
			}
			return nil
		}).dial()
		require.Equal(t, want, pipeline(c, "SET a 1", "DEL b", "GET c"))
	}
}

func TestCommandsDoNotRelyOnARefusedSelectOrWatch(t *testing.T) {
	c := serve(t, func(context.Context, *redis.Batch) error { return nil }).dial()
	require.Equal(t, []string{"OK", "ERR", "EXECABORT", "ERR"}, pipeline(c, "MULTI", "SELECT 1", "EXEC", "SET k v"))
	require.Equal(t, []string{"ERR", "OK", "OK", "EXECABORT"}, pipeline(c, "WATCH k", "SELECT 1", "MULTI", "EXEC"))
}
