package engine_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// maxClockBytes bounds a partition's clock once the dead actors are retired.
const maxClockBytes = 4 << 10

// restarts is five nodes that restart one after the other while keys are overwritten.
type restarts struct {
	*enginetest.Cluster
	tb     testing.TB
	config func(*engine.Config)
	keys   int
	pause  time.Duration // between two restarts
	done   int
	// bytes and incarnations are the maximum size and length of a clock that any node has reported.
	bytes, incarnations int
}

func openRestarts(tb testing.TB, closeAfter time.Duration, keepRetired, keys int, pause time.Duration) *restarts {
	tb.Helper()
	config := func(cfg *engine.Config) {
		cfg.CloseAfter, cfg.KeepRetired, cfg.Events = closeAfter, keepRetired, func(engine.Event) {}
	}
	r := &restarts{Cluster: enginetest.NewCluster(tb, 1), tb: tb, config: config, keys: keys, pause: pause}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		r.Start(name, config)
		require.NoError(tb, r.Node(name).AwaitReady(tb.Context()))
	}
	_, err := r.Node("a").CreateTable(tb.Context(), "carts", kv.TableOptions{})
	require.NoError(tb, err)
	return r
}

// turn restarts the next node, with its replicas or, every third time, without its memory, and
// overwrites a key there and one elsewhere.
func (r *restarts) turn() {
	r.tb.Helper()
	names := r.Names()
	name := names[r.done%len(names)]
	if r.done%3 == 2 {
		r.Crash(name)
		r.Start(name, r.config)
	} else {
		r.Restart(name)
	}
	require.NoError(r.tb, r.Node(name).AwaitReady(r.tb.Context()))
	r.put(name, r.done)
	r.put(names[(r.done+2)%len(names)], r.done+r.keys/2)
	r.done++
	r.Pass(r.pause)
}

func (r *restarts) put(node string, i int) {
	r.tb.Helper()
	kvs := []kv.KV{{Key: strconv.Itoa(i % r.keys), Value: fmt.Append(nil, i)}}
	_, err := r.Node(node).Put(r.tb.Context(), "carts", kvs, kv.WithAck(kv.AckLocal))
	require.NoError(r.tb, err)
}

// look returns the largest clock of any node.
func (r *restarts) look() (bytes, incarnations int) {
	r.tb.Helper()
	for _, name := range r.Names() {
		s, err := r.Node(name).Status(r.tb.Context())
		require.NoError(r.tb, err)
		bytes, incarnations = max(bytes, s.ClockBytes), max(incarnations, s.Incarnations)
	}
	r.bytes, r.incarnations = max(r.bytes, bytes), max(r.incarnations, incarnations)
	return bytes, incarnations
}

// settle overwrites the dead actors' versions, and waits for their retirement.
func (r *restarts) settle() (bytes, incarnations int) {
	r.tb.Helper()
	for i := range r.keys {
		r.put("a", i)
	}
	r.Pass(5 * time.Minute)
	return r.look()
}

// Retirement records are kept for members that were down, but only KeepRetired of them, plus those
// of the last rounds.
func TestClocksStaySmallThroughHundredsOfRestarts(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		numRestarts, keepRetired := testsize.Pick(16, 320), testsize.Pick(6, 256)
		r := openRestarts(t, 10*time.Second, keepRetired, 10, 2*time.Second)
		for r.done < numRestarts {
			r.turn()
			r.look()
		}
		bytes, incarnations := r.settle()
		t.Logf("at the end %d bytes, %d incarnations; at most %d bytes, %d incarnations", bytes, incarnations, r.bytes, r.incarnations)
		require.Less(t, bytes, maxClockBytes)
		require.LessOrEqual(t, incarnations, len(r.Names()))
		require.Less(t, r.incarnations, testsize.Pick(32, 60), "the dead go also while others restart, more often than one must have been gone")
		for _, name := range r.Names() {
			require.LessOrEqual(t, engine.NumRetirements(r.Node(name).Engine), keepRetired+4, "records of the dead pile up at %s", name)
		}
	})
}

// BenchmarkRestarts restarts the nodes of a cluster of five, one every five seconds, with the
// default CloseAfter of a minute. clock-B is the size of the largest partition clock and
// incarnations its number of actors, both at the end and at their maximum. heap-B is the growth of
// the five nodes' heap since the first hundred restarts.
func BenchmarkRestarts(b *testing.B) {
	for _, count := range []int{1_000, 10_000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			for b.Loop() {
				measureRestarts(b, count)
			}
		})
	}
}

func measureRestarts(b *testing.B, count int) {
	b.Helper()
	inVirtualTime(b, func(t *testing.T) {
		t.Helper()
		r := openRestarts(t, 0, 256, 100, 5*time.Second)
		first := int64(0)
		for r.done < count {
			r.turn()
			r.look()
			if r.done == 100 {
				r.settle()
				first = heap()
			}
		}
		bytes, incarnations := r.settle()
		b.ReportMetric(float64(bytes), "clock-B")
		b.ReportMetric(float64(r.bytes), "max-clock-B")
		b.ReportMetric(float64(incarnations), "incarnations")
		b.ReportMetric(float64(r.incarnations), "max-incarnations")
		b.ReportMetric(float64(heap()-first), "heap-B")
	})
}

// inVirtualTime runs part of a benchmark in a synctest bubble, which is otherwise available only to
// tests.
func inVirtualTime(b *testing.B, f func(t *testing.T)) {
	b.Helper()
	all := func(string, string) (bool, error) { return true, nil }
	bubble := testing.InternalTest{Name: b.Name(), F: func(t *testing.T) {
		t.Helper()
		synctest.Test(t, f)
	}}
	require.True(b, testing.RunTests(all, []testing.InternalTest{bubble}))
}

func TestRestartedNodeIsListedAlthoughItsWallClockWentBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		c.Crash("b")
		c.Pass(3 * time.Second)
		c.Net().Cut([]string{"a"}, []string{"b"})
		b := c.Start("b", func(cfg *engine.Config) {
			cfg.Now = func() time.Time { return time.Now().Add(-time.Hour) }
		})
		require.NoError(t, b.AwaitReady(t.Context()))
		c.Pass(5 * time.Second)
		c.Converge()
		put(t, c.Node("a"), "carts", "k", "1")
		c.Await("the write to be stable", func() bool { return info(t, c.Node("a"), "carts").Unstable == 0 })
		w, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("2")}}, kv.WithAck(kv.AckQuorum))
		require.NoError(t, err)
		require.Equal(t, 2, w.Acked)
		isolate(c)
		m := member(t, c.Node("a"), "b")
		require.False(t, m.Connected)
		require.Equal(t, actor(t, b), m.Incarnation)
	})
}

// TestFourRestartsAreNeverWithinAMinute makes the first restart slow from the trap to the shutdown,
// and the fourth immediate.
func TestFourRestartsAreNeverWithinAMinute(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		c.Pass(3 * time.Second)
		c.Net().SetFaults(bus.Faults{Delay: 500 * time.Millisecond})
		fork(t, c.Node("a"), "k0", "1", "2")
		c.Await("the trap", func() bool { return c.Count(engine.EventTrap) == 1 })
		trapped := time.Now()
		c.Await("the first restart", c.Restarted(whoRestarts(t, c, 1)).Ready) // its round trips take longer than a call waits
		c.Net().SetFaults(bus.Faults{})
		for i := range 2 {
			c.Pass(5 * time.Second)
			fork(t, c.Node("a"), fmt.Sprint("k", i+1), "1", "2")
			restart(t, c, i+2)
		}
		c.Pass(time.Until(trapped.Add(time.Minute + 100*time.Millisecond)))
		fork(t, c.Node("a"), "k3", "1", "2")
		c.Await("the trap", func() bool { return c.Count(engine.EventTrap) == 4 })
		c.Pass(500 * time.Millisecond)
		require.Equal(t, 3, c.Count(engine.EventRestart), "the first node went down less than a minute ago")
	})
}

// forkIn makes a conflict in a table.
func forkIn(t *testing.T, n *enginetest.Node, table, key string) {
	t.Helper()
	before := token(t, n, table, key)
	for _, v := range []string{"1", "2"} {
		put(t, n, table, key, v, kv.WithContext(before))
	}
}

func TestRestartsOfOneModuleCountOverAllItsTables(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		_, err := c.Node("a").CreateTable(t.Context(), "others", kv.TableOptions{Handler: "carts"})
		require.NoError(t, err)
		for i := range 3 {
			fork(t, c.Node("a"), fmt.Sprint("k", i), "1", "2")
			restart(t, c, i+1)
		}
		forkIn(t, c.Node("a"), "others", "k")
		c.Await("the restarts to pause", func() bool { return c.Count(engine.EventRestartsPaused) > 0 })
		require.Equal(t, 3, c.Count(engine.EventRestart))
	})
}

// openExiting returns a ready cluster whose processes exit when the handler of carts traps.
func openExiting(t *testing.T, names ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range names {
		c.Start(name, func(cfg *engine.Config) { cfg.OnTrap = engine.ExitProcess })
		require.NoError(t, c.Node(name).AwaitReady(t.Context()))
	}
	create(t, c.Node(names[0]), "carts", "trap")
	return c
}

func TestNodeThatWentDownIsNotTakenForAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a", "b", "c")
		fork(t, c.Node("a"), "k", "1", "2")
		who := whoRestarts(t, c, 1)
		before := c.Count(engine.EventMemberUp)
		c.Pass(3 * time.Second) // its requests take this long to finish
		require.Equal(t, before, c.Count(engine.EventMemberUp))
		for _, name := range c.Names() {
			if name != who {
				require.False(t, member(t, c.Node(name), who).Connected, name)
			}
		}
	})
}

func TestNodeThatGoesDownTakesNoMoreWrites(t *testing.T) {
	for _, exiting := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openExiting(t, "a", "b")
			if !exiting {
				c = open(t, "trap", "a", "b")
			}
			fork(t, c.Node("a"), "k", "1", "2")
			n := c.Node(whoRestarts(t, c, 1))
			before := digest(t, n)
			for _, level := range []kv.AckLevel{kv.AckLocal, kv.AckAll} {
				_, err := putAt(t, n, level)
				require.ErrorIs(t, err, kv.ErrClosed)
				require.NotErrorIs(t, err, kv.ErrNotAcknowledged, "it is not applied")
			}
			require.Equal(t, before, digest(t, n))
			require.Equal(t, exiting, (<-n.Ended()).Exit)
		})
	}
}

// TestExitDoesNotWaitForSilence has a peer write all the time, so that no two heartbeats find the
// nodes equal.
func TestExitDoesNotWaitForSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openExiting(t, "a", "b", "c")
		c.Pass(3 * time.Second)
		quit, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for {
				for _, name := range c.Names() {
					_, _ = c.Node(name).Put(t.Context(), "carts", []kv.KV{{Key: "busy", Value: []byte(time.Now().String())}}, kv.WithAck(kv.AckLocal)) // refused by the node that goes down
				}
				select {
				case <-quit:
					return
				case <-time.After(3 * time.Millisecond):
				}
			}
		}()
		fork(t, c.Node("a"), "k", "1", "2")
		why := <-c.Node(whoRestarts(t, c, 1)).Ended()
		close(quit)
		<-ended
		require.True(t, why.Exit)
	})
}
