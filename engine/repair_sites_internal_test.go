package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

func newTwoSites(t *testing.T) *distantCluster {
	t.Helper()
	return newDistantCluster(t, "e1", "e2", "e3", "u1", "u2", "u3")
}

func TestRepairCrossesTheLinkOnce(t *testing.T) {
	t.Parallel()
	c := newTwoSites(t)
	c.jitter = 50 * time.Millisecond
	c.cutSites()
	bytes := c.fill("e1", 300) + c.fill("u2", 300)
	c.drops = nil
	c.await(5*time.Second, c.isInSync)
	c.requireCrossedOnce(bytes)

	c.pass(pullerTimeout + 3*time.Second)
	require.Empty(t, c.core("u1").repair.sites.waits)
}

func TestALossRepeatsOnlyThePullsThatAreOverdue(t *testing.T) {
	t.Parallel()
	for _, isLost := range []bool{false, true} {
		c := newDistantCluster(t, "e1", "u1")
		c.cutSites()
		bytes := c.fill("e1", 100)
		c.drops = func(_, _, kind string) bool { return isLost && kind == "chunk" }
		c.await(2*time.Second, func() bool { return len(c.core("u1").repair.incoming) >= Partitions/2 })
		c.nodes["u1"].in = append(c.nodes["u1"].in, Lost{})
		c.pass(c.roundTrip)
		c.drops = nil
		c.await(2*time.Second, c.isInSync)
		c.requireCrossedOnce(bytes)
	}
}

func TestAHandoffInASiteDoesNotWaitForATransferFromAnother(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	from, u1 := c.core("u2").shared.cfg.Actor, c.core("u1")
	carts, err := u1.shared.store.table("carts")
	require.NoError(t, err)
	c.drops = func(_, to, kind string) bool { return to == "u1" && kind == "mutations" }
	c.put("u2", "carts", "k", "v")
	c.pass(TickInterval)
	p := carts.partition("k")
	u1.repair.startTransfer(c.core("e1").shared.cfg.Actor, p, false)
	theirs := c.core("u2").shared.store.find(p.id).clock()

	u1.repair.onClock(from, p, theirs)
	require.NotEqual(t, from, u1.repair.incoming[p.id].peer, "ordinary repair waits for its turn")
	u1.home.tables.byTable["carts"] = &tableHandoff{t: carts, targets: map[clock.Actor]*targetClocks{from: {}}}
	u1.repair.onClock(from, p, theirs)
	require.Equal(t, from, u1.repair.incoming[p.id].peer)
}

func TestASlowPullerIsNotReplaced(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	c.cutSites()
	bytes := c.fill("e1", 300)
	c.drops, c.bulkRate = nil, 15_000
	require.Greater(t, c.await(time.Minute, c.isInSync), 3*pullerTimeout/2)
	c.requireCrossedOnce(bytes)
}

func TestAStuckPullerIsReplacedByOneMember(t *testing.T) {
	t.Parallel()
	c := newTwoSites(t)
	c.cutSites()
	bytes := c.fill("e1", 300)
	c.drops = func(from, to, kind string) bool { return from[0] == 'e' && to == "u1" && kind == "chunk" }
	require.Greater(t, c.await(pullerTimeout+5*time.Second, c.isInSync), pullerTimeout)
	c.requireCrossedOnce(bytes)
}

func TestACatchUpDoesNotWaitForThePuller(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	c.cutSites()
	c.fill("e1", 100)
	c.drops = func(from, to, kind string) bool { return from == "e1" && to == "u1" && kind == "chunk" }
	c.pass(time.Second)
	w := &catchUp{done: make(chan struct{})}
	c.nodes["u2"].in = append(c.nodes["u2"].in, w)
	c.await(3*time.Second, func() bool { return w.left.Load() != nil && *w.left.Load() == "" })
	require.Equal(t, c.nodes["e1"].d.Digests(), c.nodes["u2"].d.Digests())
}

func TestABackgroundCatchUpWaitsForThePuller(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	c.cutSites()
	bytes := c.fill("e1", 300)
	c.drops = nil
	for _, name := range []string{"u1", "u2"} {
		source := &catchUpSource{name: "e1", actor: c.core("e1").shared.cfg.Actor, targets: []*targetClocks{{}}}
		c.nodes[name].in = append(c.nodes[name].in, &catchUp{hasFixedSources: true, isBackground: true, sources: []*catchUpSource{source}, done: make(chan struct{})})
	}
	c.await(10*time.Second, func() bool {
		return len(c.core("u1").catchUps.waits)+len(c.core("u2").catchUps.waits) == 0 && c.isInSync()
	})
	c.requireCrossedOnce(bytes)
}

func TestWhatTheOwnSiteHasDoesNotCrossTheLink(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "u1", "u2")
	for range 3 { // lost frames make u1 probe their sender at once
		c.drops = func(_, to, kind string) bool { return to == "u1" && (kind == "mutations" || kind == "clocks") }
		bytes := c.fill("e1", 100)
		c.drops = nil
		c.core("u1").members.peers[c.core("u2").shared.cfg.Actor].nextSync = c.now.Add(time.Second)
		c.core("u1").members.peers[c.core("e1").shared.cfg.Actor].nextSync = c.now
		c.await(3*time.Second, c.isInSync)
		require.Less(t, c.bytesCrossed["chunk"], bytes/20, "repair")
	}
	c.start("u3")
	c.drops = func(from, to, _ string) bool { return from[0] == 'u' && to == "u3" }
	c.await(time.Second, func() bool { return c.core("u3").boot.donor == c.core("e1").shared.cfg.Actor })
	c.drops = nil // it hears its own site a little later than the other
	c.await(5*time.Second, c.isInSync)
	require.Less(t, c.bytesCrossed["chunk"], 10_000, "the first copy")
	ready := slices.IndexFunc(c.events, func(e namedEvent) bool { return e.node == "u3" && e.Kind == EventReady })
	require.Equal(t, "repaired from u1", c.events[ready].Attrs[0].Value.String())
}

func TestANewSiteCopiesTheDataOnce(t *testing.T) {
	t.Parallel()
	for name, bulkRate := range map[string]int{"quickly": 0, "slowly": 30_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newDistantCluster(t, "e1", "e2")
			bytes := c.fill("e1", 300)
			c.bulkRate = bulkRate
			c.start("u3")
			c.pass(300 * time.Millisecond)
			c.start("u1")
			c.start("u2")
			took := c.await(time.Minute, c.isInSync)
			require.Equal(t, bulkRate > 0, took > pullerTimeout, took)
			c.requireCrossedOnce(bytes)
		})
	}
}

func TestAStartingNodeDoesNotWaitForAStuckOneForLong(t *testing.T) {
	t.Parallel()
	c := newDistantCluster(t, "e1", "e2")
	bytes := c.fill("e1", 300)
	c.drops = func(from, to, kind string) bool { return from[0] == 'e' && to == "u1" && kind == "chunk" }
	c.start("u1")
	c.start("u2")
	require.Greater(t, c.await(pullerTimeout+6*time.Second, c.isInSync), pullerTimeout)
	c.requireCrossedOnce(bytes)
}
