package strong_test

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// distant is a port at which frames arrive late, or not at all while the delay is negative.
type distant struct {
	strong.Port
	delay atomic.Int64
}

func (d *distant) Listen(receive func(string, int, []byte)) {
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

// counted is a disc that knows how many of its views are open.
type counted struct {
	*moody
	views atomic.Int64
}

type countedView struct {
	store.Frozen
	disc *counted
}

func (c *counted) Freeze() store.Frozen {
	c.views.Add(1)
	return countedView{c.moody.Freeze(), c}
}

func (v countedView) Close() { v.disc.views.Add(-1) }

// leaderAndLearner returns their clients, and the learner's port. All views must be closed when the test ends.
func leaderAndLearner(t *testing.T) (leader, learner strong.Client, port *distant) {
	t.Helper()
	network := bus.NewMemory(bus.MemoryConfig{})
	t.Cleanup(network.Close)
	start := func(name string, port strong.Port) (strong.Client, shard.Address) {
		disc := &counted{moody: &moody{memory: store.NewMemory()}}
		n, err := strong.Start(strong.Config{Name: name}, disc, port, func(shard.Event) {})
		require.NoError(t, err)
		t.Cleanup(func() {
			n.Close()
			synctest.Wait()
			require.Zero(t, disc.views.Load())
		})
		status, err := n.Status(t.Context())
		require.NoError(t, err)
		return strong.Client{Node: n, Shard: strong.Data}, status.Address
	}
	port = &distant{Port: network.Node("b")}
	leader, a := start("a", network.Node("a"))
	learner, b := start("b", port)
	require.NoError(t, leader.Node.Call(t.Context(), strong.Call{Birth: &strong.Birth{}}).Err)
	require.NoError(t, leader.Reseat(t.Context(), shard.Seating{Epoch: 1, Seats: []shard.Seat{{Address: a, Votes: true}, {Address: b}}}))
	_, err := count(patient(t), learner)
	require.NoError(t, err)
	return leader, learner, port
}

func versionAt(ctx context.Context, c strong.Client) (shard.Version, error) {
	view, _, err := c.View(ctx, strong.Read{})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	return view.Version(), nil
}

func TestReadsThatWaitTogetherSeeAllThatWasAnsweredBeforeEach(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader, learner, port := leaderAndLearner(t)
		port.delay.Store(int64(50 * time.Millisecond))
		var readers sync.WaitGroup
		for range 20 {
			written, err := leader.Write(t.Context(), nil, shard.Write{Key: accounts.Key("k")})
			require.NoError(t, err)
			for range 20 {
				readers.Go(func() {
					read, err := versionAt(t.Context(), learner)
					assert.NoError(t, err)
					assert.GreaterOrEqual(t, read, written)
				})
			}
			<-time.After(7 * time.Millisecond)
		}
		readers.Wait()
	})
}

func TestEachOfTheReadsThatWaitTogetherEndsByItsOwnContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, learner, port := leaderAndLearner(t)
		// Readers give up at once, after their usual time, and never. The outage is shorter or longer than they wait together.
		for _, outage := range []time.Duration{300 * time.Millisecond, 7 * time.Second} {
			port.delay.Store(-1)
			time.AfterFunc(outage, func() { port.delay.Store(0) })
			cancelled, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Millisecond, cancel)
			began := time.Now()
			var readers sync.WaitGroup
			for range 20 {
				readers.Go(func() {
					_, err := versionAt(cancelled, learner)
					assert.ErrorIs(t, err, context.Canceled)
					assert.Equal(t, time.Millisecond, time.Since(began))
				})
				readers.Go(func() {
					if _, err := versionAt(t.Context(), learner); outage < strong.DefaultTimeout {
						assert.NoError(t, err)
					} else {
						assert.ErrorIs(t, err, kv.ErrNoQuorum)
						assert.Equal(t, strong.DefaultTimeout, time.Since(began))
					}
				})
				readers.Go(func() {
					_, err := versionAt(patient(t), learner)
					assert.NoError(t, err)
				})
			}
			readers.Wait()
		}
	})
}
