package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

func TestRollingRestartsUnderLoadGiveNoErrorAtOtherNodes(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	nodes := make([]*kvnode.Node, 3)
	start := func(i int, join ...string) {
		name := string(rune('a' + i))
		cfg := configWithDir(t, name, filepath.Join(dir, name), join...)
		cfg.StaleAfter = time.Minute // a busy machine is not a fault of the network
		servingRESP(&cfg)
		nodes[i] = open(t, cfg)
	}
	start(0)
	start(1, nodes[0].RouteAddr())
	start(2, nodes[0].RouteAddr())
	awaitConverged(t, nodes...)
	must(nodes[0].CreateTable(ctx, "hits", kv.TableOptions{Handler: "counter", Storage: kv.OnDisk}))
	must(nodes[0].CreateTable(ctx, "0", kv.TableOptions{Type: kv.Redis}))
	awaitConverged(t, nodes...)

	counts := &increments{returned: map[string]map[int64]bool{}}
	for round := range testsize.Pick(1, 9) {
		i, next := round%3, nodes[(round+1)%3]
		load := counts.start(t, nodes[i], next, nodes[(round+2)%3])
		load.awaitProgress(t)
		closeNode(t, nodes[i])
		require.False(t, must(next.Members(ctx))[i].Connected, "a node stops only once its peers have its bye")
		load.awaitProgress(t)
		start(i, next.RouteAddr())
		require.NoError(t, nodes[i].AwaitReady(ctx))
		load.awaitProgress(t)
		load.stop()
		awaitConverged(t, nodes...)
	}
	for key, numbers := range counts.returned {
		for _, n := range nodes {
			sum := must(n.Incr(ctx, "hits", key, 0)).Number
			if key == redisCounter {
				sum = must(n.Incr(ctx, "0", key, 0)).Number
			}
			require.InDelta(t, len(numbers), sum, float64(counts.timeouts.Load()), key)
		}
	}
	t.Logf("%d increments over Redis; %d calls have timed out", len(counts.returned[redisCounter]), counts.timeouts.Load())
}

// redisCounter is the key that Redis clients increment.
const redisCounter = "n"

// increments holds the numbers that were returned for each key.
type increments struct {
	// timeouts counts the calls that have failed because the machine stalled, and may have been applied.
	timeouts atomic.Int64

	mu       sync.Mutex
	returned map[string]map[int64]bool
}

func (c *increments) add(key string, number int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.returned[key] == nil {
		c.returned[key] = map[int64]bool{}
	}
	if c.returned[key][number] {
		return fmt.Errorf("key %s: %d was returned twice", key, number)
	}
	c.returned[key][number] = true
	return nil
}

// incrementLoad is clients that increment counters until they are stopped or one of them fails.
type incrementLoad struct {
	hasFailed func() error
	stop      func()
	// calls counts the increments of each client at the nodes that stay.
	calls []atomic.Int64
}

// start runs two HTTP and two Redis clients at each node that stays, and two callers of the library at
// the one that stops. Those end when they are told that it is closed, so that nothing was written.
func (c *increments) start(t *testing.T, stopping *kvnode.Node, staying ...*kvnode.Node) *incrementLoad {
	t.Helper()
	var clients []func(key string) error
	for _, n := range append(staying, staying...) {
		clients = append(clients, incrementWith(t.Context(), c, clientOf(t, n).Incr), c.overRedis(t, n))
	}
	load := &incrementLoad{calls: make([]atomic.Int64, len(clients))}
	inProcess := incrementWith(t.Context(), c, stopping.Incr)
	clients = append(clients, inProcess, inProcess)
	var isOver atomic.Bool
	ctx, wait := inBackground(t, len(clients), func(i int) (err error) {
		for call := i; err == nil && !isOver.Load(); call++ {
			began := time.Now()
			if err = clients[i](fmt.Sprint("k", call%8)); err != nil && time.Since(began) > redis.Timeout/2 && !errors.Is(err, kv.ErrClosed) {
				c.timeouts.Add(1)
				err = nil
			}
			if i < len(load.calls) {
				load.calls[i].Add(1)
			} else if errors.Is(err, kv.ErrClosed) && !errors.Is(err, kv.ErrNotAcknowledged) {
				return nil
			}
		}
		isOver.Store(true)
		return err
	})
	load.hasFailed = func() error { return context.Cause(ctx) }
	load.stop = func() { isOver.Store(true); wait() }
	return load
}

func incrementWith[Option any](ctx context.Context, c *increments, incr func(context.Context, string, string, int64, ...Option) (kv.Counted, error)) func(key string) error {
	return func(key string) error {
		counted, err := incr(ctx, "hits", key, 1)
		if err != nil {
			return err
		}
		return c.add(key, counted.Number)
	}
}

func (c *increments) overRedis(t *testing.T, n *kvnode.Node) func(string) error {
	t.Helper()
	var conn client.Conn
	retryUntil(t, nil, func() (err error) {
		conn.Conn, err = new(net.Dialer).DialContext(t.Context(), "tcp", n.RESPAddr())
		return err
	})
	t.Cleanup(func() { _ = conn.Close() })
	return func(string) error {
		reply, err := conn.Do("INCR", redisCounter)
		number, notNumber := strconv.ParseInt(reply, 10, 64)
		if err := errors.Join(err, notNumber); err != nil {
			return fmt.Errorf("INCR: %w", err)
		}
		return c.add(redisCounter, number)
	}
}

// awaitProgress waits until every client at a node that stays has made a few more increments.
func (l *incrementLoad) awaitProgress(t *testing.T) {
	t.Helper()
	for i := range l.calls {
		before := l.calls[i].Load()
		await(t, func() bool { return l.hasFailed() != nil || l.calls[i].Load() > before+2 })
	}
	require.NoError(t, l.hasFailed())
}
