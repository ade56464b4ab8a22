package strong_test

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// delayedPort delays incoming frames, and drops them while the delay is negative.
type delayedPort struct {
	strong.Port
	delay atomic.Int64
}

func (d *delayedPort) Listen(receive func(string, int, []byte)) {
	d.Port.Listen(func(from string, lane int, payload []byte) {
		switch delay := time.Duration(d.delay.Load()); {
		case delay == 0:
			receive(from, lane, payload)
		case delay > 0:
			payload = bytes.Clone(payload)
			time.AfterFunc(delay, func() { receive(from, lane, payload) })
		}
	})
}

// countingDisk counts its open views.
type countingDisk struct {
	*faultyDisk
	views atomic.Int64
}

type countedView struct {
	store.Frozen
	disk *countingDisk
}

func (c *countingDisk) Freeze() store.Frozen {
	c.views.Add(1)
	return countedView{c.faultyDisk.Freeze(), c}
}

func (v countedView) Close() { v.disk.views.Add(-1) }

// leaderAndLearner starts two nodes, and returns their clients and the learner's port. It checks
// that all views are closed at the end of the test.
func leaderAndLearner(t *testing.T) (leader, learner strong.Client, port *delayedPort) {
	t.Helper()
	network := bus.NewMemory(bus.MemoryConfig{})
	t.Cleanup(network.Close)
	start := func(name string, port strong.Port) (strong.Client, shard.Address) {
		disk := &countingDisk{faultyDisk: &faultyDisk{memory: store.NewMemory()}}
		n, err := strong.Start(strong.Config{Name: name}, disk, port, func(shard.Event) {})
		require.NoError(t, err)
		t.Cleanup(func() {
			n.Close()
			synctest.Wait()
			require.Zero(t, disk.views.Load())
		})
		status, err := n.Status(t.Context())
		require.NoError(t, err)
		return strong.Client{Node: n, Shard: strong.Data}, status.Address
	}
	port = &delayedPort{Port: network.Node("b")}
	leader, a := start("a", network.Node("a"))
	learner, b := start("b", port)
	require.NoError(t, leader.Node.Call(t.Context(), strong.Call{Birth: &strong.Bootstrap{}}).Err)
	require.NoError(t, leader.Reseat(t.Context(), shard.Seating{Epoch: 1, Seats: []shard.Seat{{Address: a, Votes: true}, {Address: b}}}))
	_, err := count(longContext(t), learner)
	require.NoError(t, err)
	return leader, learner, port
}

// outcome is the result and the duration of a read.
type outcome struct {
	version shard.Version
	err     error
	took    time.Duration
}

// startReads starts many concurrent reads, and returns a function that waits for their outcomes.
func startReads(ctx context.Context, c strong.Client) func() []outcome {
	var readers sync.WaitGroup
	all, began := make([]outcome, 20), time.Now()
	for i := range all {
		readers.Go(func() {
			view, _, err := c.View(ctx, strong.Read{})
			if all[i] = (outcome{err: err, took: time.Since(began)}); err == nil {
				all[i].version = view.Version()
				view.Close()
			}
		})
	}
	return func() []outcome {
		readers.Wait()
		return all
	}
}

func TestBatchedReadsSeeEveryEarlierWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader, learner, port := leaderAndLearner(t)
		port.delay.Store(int64(50 * time.Millisecond))
		reads := map[shard.Version]func() []outcome{}
		for range 20 {
			written, err := leader.Write(t.Context(), nil, shard.Write{Key: accounts.Key("k")})
			require.NoError(t, err)
			reads[written] = startReads(t.Context(), learner)
			<-time.After(7 * time.Millisecond)
		}
		for written, outcomes := range reads {
			for _, read := range outcomes() {
				require.NoError(t, read.err)
				require.GreaterOrEqual(t, read.version, written)
			}
		}
	})
}

func TestEachBatchedReadObeysItsOwnContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, learner, port := leaderAndLearner(t)
		// One outage is shorter than readBatchTimeout, and the other longer.
		for _, outage := range []time.Duration{300 * time.Millisecond, 7 * time.Second} {
			port.delay.Store(-1)
			time.AfterFunc(outage, func() { port.delay.Store(0) })
			cancelled, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Millisecond, cancel)
			short, usual, long := startReads(cancelled, learner), startReads(t.Context(), learner), startReads(longContext(t), learner)
			for _, read := range short() {
				require.ErrorIs(t, read.err, context.Canceled)
				require.Equal(t, time.Millisecond, read.took)
			}
			for _, read := range usual() {
				if outage < strong.DefaultTimeout {
					require.NoError(t, read.err)
					continue
				}
				require.ErrorIs(t, read.err, kv.ErrNoQuorum)
				require.Equal(t, strong.DefaultTimeout, read.took)
			}
			for _, read := range long() {
				require.NoError(t, read.err)
			}
		}
	})
}

func TestReadsThatArriveDuringARoundShareOneCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, learner, port := leaderAndLearner(t)
		port.delay.Store(int64(50 * time.Millisecond))
		replies := make(chan strong.Reply, 20)
		for range cap(replies) {
			go func() { replies <- learner.Node.Call(t.Context(), strong.Call{Shard: strong.Data}) }()
			<-time.After(time.Millisecond)
		}
		calls := map[uint64]bool{}
		for range cap(replies) {
			r := <-replies
			require.NoError(t, r.Err)
			r.View.Close()
			calls[r.ID] = true
		}
		require.Len(t, calls, 2)
	})
}

func TestBatchedReadsOutliveTheFirstOfTheirBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, learner, port := leaderAndLearner(t)
		port.delay.Store(int64(50 * time.Millisecond))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		inFlight := make(chan strong.Reply)
		go func() { inFlight <- learner.Node.Call(t.Context(), strong.Call{Shard: strong.Data}) }()
		synctest.Wait()
		cancelled := startReads(ctx, learner)
		synctest.Wait()
		joined := startReads(t.Context(), learner)
		for _, read := range cancelled() {
			require.ErrorIs(t, read.err, context.Canceled)
			require.Equal(t, time.Millisecond, read.took)
		}
		for _, read := range joined() {
			require.NoError(t, read.err)
		}
		(<-inFlight).View.Close()
	})
}
