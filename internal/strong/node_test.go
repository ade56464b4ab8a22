package strong_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/store/ondisk"
	"github.com/kvnode/kvnode/kv"
)

const accounts shard.Table = 1

// machine is a node with a real data directory and a real NATS server.
type machine struct {
	strong.Client
	node  *strong.Node
	route string
	stop  func()
}

// longContext returns a context whose timeout is generous enough for a busy machine.
func longContext(tb testing.TB) context.Context {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 2*time.Minute)
	tb.Cleanup(cancel)
	return ctx
}

func boot(tb testing.TB, name, dir string, join ...string) machine {
	tb.Helper()
	d, err := disk.Open(dir, disk.Options{})
	require.NoError(tb, err)
	cfg := bus.DefaultConfig()
	cfg.ID, cfg.Route, cfg.Join = name, "127.0.0.1:0", join
	nats, err := bus.Open(tb.Context(), cfg)
	require.NoError(tb, err)
	port, err := nats.Port("strong")
	require.NoError(tb, err)
	n, err := strong.Start(strong.Config{Name: name}, ondisk.Store{Disk: d}, port, func(e shard.Event) { tb.Log(name, e) })
	require.NoError(tb, err)
	stop := sync.OnceFunc(func() {
		n.Close()
		require.NoError(tb, errors.Join(nats.Close(), d.Close()))
	})
	tb.Cleanup(stop)
	return machine{strong.Client{Node: n, Shard: strong.Data}, n, nats.RouteAddr(), stop}
}

func count(ctx context.Context, c strong.Client) (n int, err error) {
	_, err = c.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		e, _ := tx.Last(accounts)
		n, _ = strconv.Atoi(string(e.Value))
		n++
		return tx.Put(accounts.Key("n"), []byte(strconv.Itoa(n)))
	})
	return n, err
}

func TestSingleNodeRestartsGrowsToThreeAndLeaves(t *testing.T) {
	t.Parallel()
	ctx, dir := longContext(t), t.TempDir()
	a := boot(t, "a", dir)
	require.NoError(t, a.node.Call(ctx, strong.Call{Birth: &strong.Bootstrap{}}).Err)
	_, err := count(ctx, a.Client)
	require.NoError(t, err)
	a.stop()
	_, err = count(ctx, a.Client)
	require.ErrorIs(t, err, kv.ErrClosed)

	a = boot(t, "a", dir)
	b := boot(t, "b", t.TempDir(), a.route)
	all := []machine{a, b, boot(t, "c", t.TempDir(), a.route, b.route)}
	var seats []shard.Seat
	for _, m := range all {
		status, err := m.node.Status(ctx)
		require.NoError(t, err)
		seats = append(seats, shard.Seat{Address: status.Address, Votes: true})
	}
	require.NoError(t, a.Reseat(ctx, shard.Seating{Epoch: 1, Seats: seats}))
	var clients sync.WaitGroup
	errs := make([]error, 30)
	for i := range errs {
		clients.Go(func() { _, errs[i] = count(ctx, all[i%3].Client) })
	}
	clients.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Eventually(t, func() bool {
		status, _ := b.node.Status(ctx)
		configuration := status.Shards[strong.Data].Roster
		return len(configuration.Voters) == 3 && configuration.IsSettled()
	}, time.Minute, 20*time.Millisecond)

	a.stop()
	n, err := count(ctx, b.Client)
	require.NoError(t, err)
	require.Equal(t, 32, n)
}

// faultyDisk is an in-memory disk with hooks that can delay or fail reads and writes.
type faultyDisk struct {
	mu          sync.Mutex
	memory      *store.Memory
	read, write atomic.Pointer[func() error]
}

func callHook(p *atomic.Pointer[func() error]) error {
	if f := p.Load(); f != nil {
		return (*f)()
	}
	return nil
}

func (m *faultyDisk) Freeze() store.Frozen {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.memory.Freeze()
}

func (m *faultyDisk) Get(key string) ([]byte, error) {
	value, _ := m.Freeze().Get(key)
	return value, callHook(&m.read)
}

func (m *faultyDisk) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	return m.Freeze().Scan(from, to, order, visit)
}

func (m *faultyDisk) Write(b store.Batch) error {
	m.mu.Lock()
	m.memory.Write(b)
	m.mu.Unlock()
	return callHook(&m.write)
}

func singleNode(t *testing.T) (strong.Client, *faultyDisk) {
	t.Helper()
	fake, network := &faultyDisk{memory: store.NewMemory()}, bus.NewMemory(bus.MemoryConfig{})
	t.Cleanup(network.Close)
	n, err := strong.Start(strong.Config{Name: "a"}, fake, network.Node("a"), func(shard.Event) {})
	require.NoError(t, err)
	t.Cleanup(n.Close)
	require.NoError(t, n.Call(t.Context(), strong.Call{Birth: &strong.Bootstrap{}}).Err)
	c := strong.Client{Node: n, Shard: strong.Data}
	_, err = count(t.Context(), c)
	require.NoError(t, err)
	return c, fake
}

func TestWriteReturnsInTimeWhenTheDiskHangsOrFails(t *testing.T) {
	t.Parallel()
	for _, is := range []struct{ reads, hangs bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		synctest.Test(t, func(t *testing.T) {
			c, fake := singleNode(t)
			fault := func() error {
				if is.hangs {
					<-t.Context().Done()
				}
				return disk.ErrFailed
			}
			if is.reads {
				fake.read.Store(&fault)
			} else {
				fake.write.Store(&fault)
			}
			began := time.Now()
			_, err := c.Write(t.Context(), nil, shard.Write{Key: accounts.Key("k")})
			require.ErrorIs(t, err, strong.ErrOutcomeUnknown, is)
			require.Less(t, time.Since(began), 6*time.Second)
			if _, err = count(t.Context(), c); !is.hangs {
				require.ErrorIs(t, err, disk.ErrFailed)
			}
		})
	}
}

func TestTransactionThatIsCancelledWhileItLocksLeavesNoLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, fake := singleNode(t)
		ctx, cancel := context.WithCancel(longContext(t))
		defer cancel()
		fake.write.Store(new(func() error {
			cancel()
			<-time.After(time.Millisecond)
			return t.Context().Err()
		}))
		_, err := c.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error { return tx.Lock(accounts.Span()) })
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, strong.ErrOutcomeUnknown)
		_, err = count(t.Context(), c)
		require.NoError(t, err)
	})
}

func TestOptimisticReadSeesLocalWritesAndExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := singleNode(t)
		k := accounts.Key("k")
		write := func(finds string, w shard.Write) {
			_, err := c.Transact(t.Context(), strong.TxOptions{Guess: true}, func(tx *strong.Tx) error {
				e, _ := tx.Get(k)
				require.Equal(t, finds, string(e.Value))
				return tx.Write(w)
			})
			require.NoError(t, err)
		}
		write("", shard.Write{Key: k, Value: []byte("0")})
		for i := range 100 {
			write(strconv.Itoa(i), shard.Write{Key: k, Value: []byte(strconv.Itoa(i + 1)), TTL: time.Millisecond})
		}
		<-time.After(2 * shard.TickInterval)
		write("", shard.Write{Key: k, Delete: true})
	})
}

// BenchmarkWrite measures synced 64-byte writes by 64 clients to three nodes in this process.
func BenchmarkWrite(b *testing.B) {
	ctx, a := longContext(b), boot(b, "a", b.TempDir())
	all := []machine{a, boot(b, "b", b.TempDir(), a.route), boot(b, "c", b.TempDir(), a.route)}
	require.NoError(b, a.node.Call(ctx, strong.Call{Birth: &strong.Bootstrap{Nodes: []string{"b", "c"}}}).Err)
	_, err := count(ctx, a.Client)
	require.NoError(b, err)
	b.ReportAllocs()
	b.ResetTimer()
	var clients sync.WaitGroup
	errs := make([]error, 64)
	for client := range errs {
		clients.Go(func() {
			for i := client; i < b.N && errs[client] == nil; i += len(errs) {
				_, errs[client] = all[client%3].Write(ctx, nil, shard.Write{Key: accounts.Key(fmt.Sprintf("%08d", i)), Value: make([]byte, 64)})
			}
		})
	}
	clients.Wait()
	b.StopTimer()
	require.NoError(b, errors.Join(errs...))
}
