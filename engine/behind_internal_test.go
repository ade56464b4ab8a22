package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// newCutOff is a cluster of two. One is cut off, and has missed how an incarnation of its own has ended: the other, which knows, has replaced what that had written, and
// closed it.
func newCutOff(t *testing.T, knows string, r Release) (*testCluster, clock.Actor) {
	t.Helper()
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.Disk, cfg.CloseAfter, cfg.Release = nil, 6*time.Second, r }
	f.start(knows)
	f.start("behind")
	f.run(6 * time.Second)
	f.create("behind", "carts", TableOptions{})
	f.run(time.Second)
	f.put("behind", "carts", "k", "v")
	gone := f.core("behind").cfg.Actor
	f.restart("behind")
	f.run(20 * time.Second)
	f.deliver = func(from, to string, _ Transmit) bool { return from != "behind" && to != "behind" }
	f.run(3 * time.Second)
	f.call(knows, func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "behind") })
	f.put(knows, "carts", "k", "later")
	f.run(20 * time.Second)
	rec, _ := f.core(knows).store.retirement(gone)
	require.True(t, rec.Retired)
	return f, gone
}

// newBehind is that cluster when the one that knows has told that the incarnation is over, and nothing else.
func newBehind(t *testing.T, knows string, r Release) *testCluster {
	t.Helper()
	f, gone := newCutOff(t, knows, r)
	f.deliver = nil
	isReported := false
	for end := f.now.Add(5 * time.Second); !isReported && f.now.Before(end); {
		f.run(TickInterval / 2)
		rec, _ := f.core("behind").store.retirement(gone)
		isReported = rec.Retired
	}
	require.True(t, isReported)
	require.Equal(t, "v", f.values("behind", "carts", "k"))
	return f
}

// Nobody is left who knows what has replaced its values.
func TestWhatOnlyALaggingMemberHasIsNotRemoved(t *testing.T) {
	f := newBehind(t, "a", LatestRelease)
	f.kill("a")
	f.run(20 * time.Second)
	f.start("a")
	f.run(time.Minute)
	require.Equal(t, "v", f.values("behind", "carts", "k"))
	require.Equal(t, "v", f.values("a", "carts", "k"))
}

// A member that has come since is behind as well, and no help.
func TestWhoIsBehindTakesEverythingFromOneThatIsNot(t *testing.T) {
	f := newBehind(t, "knows", LatestRelease)
	f.deliver = func(from, to string, _ Transmit) bool { return from != "knows" && to != "knows" }
	f.run(20 * time.Second)
	f.start("a")
	started := f.next
	f.run(40 * time.Second)
	require.Equal(t, "v", f.values("a", "carts", "k"))
	require.Equal(t, started, f.next, "neither takes anything from the other")
	f.deliver = nil
	f.run(time.Minute)
	for name := range f.nodes {
		require.Equal(t, "later", f.values(name, "carts", "k"), "%s", name)
		require.False(t, f.nodes[name].d.Lags(), "%s", name)
	}
}

// Nodes of the first release do not say how far they are behind.
func TestWhoDoesNotSayThatItLagsCausesOnlyAFewFutileRestarts(t *testing.T) {
	f := newBehind(t, "a", FirstRelease)
	f.kill("a")
	f.run(20 * time.Second)
	f.start("a")
	began := f.next
	f.run(50 * time.Second)
	require.LessOrEqual(t, f.next-began, byte(2*maxFutileRestarts))
	require.Equal(t, "v", f.values("behind", "carts", "k"))
	require.Equal(t, "v", f.values("a", "carts", "k"))
}

// goFirst starts an empty node a while the only member that it can reach restarts, and ends that one as soon as a is ready.
func (f *testCluster) goFirst(member string) {
	f.t.Helper()
	f.start("a")
	f.restart(member)
	for end := f.now.Add(10 * time.Second); len(f.ready()) == 0 && f.now.Before(end); {
		f.run(TickInterval / 2)
	}
	require.Equal(f.t, []string{"a"}, f.ready())
	require.False(f.t, f.nodes[member].d.Ready())
	f.kill(member)
}

// Else it would close the incarnation anew, as one of which nothing counts, and whoever has its values would make them again.
func TestFirstToBeReadyIsNotBehindWhenItHasAllOfOneThatIsNot(t *testing.T) {
	f, _ := newCutOff(t, "knows", LatestRelease)
	f.goFirst("knows")
	f.run(3 * time.Second)
	f.call("a", func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "knows") })
	f.run(20 * time.Second)
	f.deliver = nil
	f.run(30 * time.Second)
	for name := range f.nodes {
		require.Equal(t, "later", f.values(name, "carts", "k"), "%s", name)
	}
}

// Their clocks name the incarnation as little as those of a member that has removed it.
func TestFirstToBeReadyStaysBehindBesideOneThatHasTheCatalogueAlone(t *testing.T) {
	f, gone := newCutOff(t, "knows", LatestRelease)
	f.kill("behind")
	f.start("half")
	for end := f.now.Add(5 * time.Second); !f.core("half").store.facts.Seals[gone].Retired && f.now.Before(end); {
		f.run(TickInterval / 2)
	}
	f.kill("knows")
	f.goFirst("half")
	require.True(t, f.nodes["a"].d.Lags())
}
