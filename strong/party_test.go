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
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// delayedPort is a port at which frames arrive late, or not at all while the delay is negative.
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

// countingDisk is a disc that knows how many of its views are open.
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

// leaderAndLearner returns their clients, and the learner's port. All views must be closed when the test ends.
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

// outcome is how a read has ended, and when.
type outcome struct {
	version shard.Version
	err     error
	took    time.Duration
}

// startReads begins many reads at once, and returns what waits for their outcomes.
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
		// The outage is shorter or longer than reads wait together.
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
