package bus_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// linked opens embedded nodes whose names are their IDs behind links. Each joins the one before it,
// in a chain.
func linked(t *testing.T, ids ...string) (*bus.Links, map[string]*node) {
	t.Helper()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	nodes := make(map[string]*node)
	var join []string
	for _, id := range ids {
		cfg := links.Wrap(id, bus.Config{ID: id, Route: "127.0.0.1:0", Join: join})
		nodes[id] = record(t, id, newNATS(t, cfg))
		require.NoError(t, nodes[id].Joined(soon(t, waitTimeout)))
		join = []string{links.Addr(id)}
	}
	return links, nodes
}

// setAllRoutes gives every node the addresses of all the others.
func setAllRoutes(t *testing.T, nodes map[string]*node) {
	t.Helper()
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.RouteAddr())
	}
	for _, n := range nodes {
		require.NoError(t, n.SetRoutes(addrs))
	}
}

func TestGossipDoesNotBypassTheLinks(t *testing.T) {
	_, nodes := linked(t, "a", "b", "c")
	awaitConnected(t, nodes["a"], nodes["b"])
	awaitConnected(t, nodes["b"], nodes["c"])
	require.False(t, nodes["a"].hears(hello, nodes["c"]), "a and c know each other by gossip alone")
	setAllRoutes(t, nodes)
	awaitConnected(t, nodes["a"], nodes["b"], nodes["c"])
}

func TestPartitionsKeepWorkingAndReconnectAfterACut(t *testing.T) {
	links, nodes := linked(t, "a", "b", "c")
	a, b, c := nodes["a"], nodes["b"], nodes["c"]
	setAllRoutes(t, nodes)
	awaitConnected(t, a, b, c)

	links.Cut([]string{"a"}, []string{"b", "c"})
	require.NoError(t, a.Broadcast(bus.LaneControl, []byte("from the small island")))
	awaitConnected(t, b, c)
	require.NoError(t, b.Broadcast(bus.LaneControl, []byte("from the great island")))
	c.awaitMessage(t, message{from: "b", payload: "from the great island"})
	require.Empty(t, a.messages())
	require.NotContains(t, b.messages(), message{from: "a", payload: "from the small island"})

	links.Heal()
	awaitConnected(t, a, b, c)
}

func TestOneWayCutLetsTheOtherDirectionPass(t *testing.T) {
	links, nodes := linked(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	awaitConnected(t, a, b)

	links.CutOneWay("a", "b")
	require.NoError(t, a.Broadcast(bus.LaneControl, []byte("held back")))
	require.NoError(t, b.Broadcast(bus.LaneControl, []byte("passes")))
	a.awaitMessage(t, message{from: "b", payload: "passes"})
	require.Empty(t, b.messages())

	links.Heal()
	awaitConnected(t, a, b)
}

func TestNodeOfAnotherProcessIsReachedByItsAddressOfTheProxy(t *testing.T) {
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	a := record(t, "a", newNATS(t, bus.Config{ID: "a", Advertise: links.Addr("a"), Route: "127.0.0.1:0"}))
	links.Attach("a", a.peer.(*bus.NATS).ListenAddr())
	via, err := links.Via("b", "a")
	require.NoError(t, err)
	b := record(t, "b", newNATS(t, bus.Config{ID: "b", Advertise: links.Addr("b"), Route: "127.0.0.1:0", Join: []string{via}}))
	awaitConnected(t, a, b)

	links.Cut([]string{"a"}, []string{"b"})
	require.NoError(t, a.Broadcast(bus.LaneControl, []byte("held back")))
	require.Empty(t, b.messages())
	links.Heal()
	b.awaitMessage(t, message{from: "a", payload: "held back"})

	links.Close()
	_, err = links.Via("b", "a")
	require.ErrorIs(t, err, bus.ErrClosed)
}

func TestLongCutIsNoticedAndHealsWithinSeconds(t *testing.T) {
	t.Parallel()
	lost, losses := signal()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	cfg := bus.Config{ID: "a", Route: "127.0.0.1:0", StaleAfter: bus.DefaultStaleAfter, OnLoss: lost}
	a := record(t, "a", newNATS(t, links.Wrap("a", cfg)))
	cfg = bus.Config{ID: "b", Route: "127.0.0.1:0", StaleAfter: bus.DefaultStaleAfter, Join: []string{links.Addr("a")}}
	b := record(t, "b", newNATS(t, links.Wrap("b", cfg)))
	awaitConnected(t, a, b)
	awaitSignal(t, losses, "OnLoss when the route comes up")

	links.Cut([]string{"a"}, []string{"b"})
	awaitSignal(t, losses, "OnLoss when the pings stay away")
	links.Heal()
	healed := time.Now()
	awaitConnected(t, a, b)
	require.Less(t, time.Since(healed), waitTimeout/2)
}

func TestRoutesOfASlowLinkSurviveALargePayload(t *testing.T) {
	testsize.SkipUnlessFull(t)
	const staleAfter, rate = 2 * time.Second, 4 << 20
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	open := func(id string, join ...string) *node {
		cfg := bus.Config{ID: id, Route: "127.0.0.1:0", StaleAfter: staleAfter, Join: join}
		return record(t, id, newNATS(t, links.Wrap(id, cfg)))
	}
	a := open("a")
	b := open("b", links.Addr("a"))
	awaitConnected(t, a, b)
	links.Limit(rate)
	large := strings.Repeat("x", rate*3) // its pings wait for longer than a node may be silent
	require.NoError(t, a.Broadcast(bus.LaneControl, []byte(large)))
	require.NoError(t, a.Broadcast(bus.LaneControl, []byte("behind it")))
	b.awaitMessage(t, message{from: "a", payload: "behind it"})
	require.Equal(t, []message{{from: "a", payload: large}, {from: "a", payload: "behind it"}}, b.messages())
}

func TestNodesThatJoinedThroughADeadOneReconnect(t *testing.T) {
	t.Parallel()
	links, nodes := linked(t, "seed")
	for _, id := range []string{"a", "b"} {
		cfg := links.Wrap(id, bus.Config{ID: id, Route: "127.0.0.1:0", Join: []string{links.Addr("seed")}})
		nodes[id] = record(t, id, newNATS(t, cfg))
		require.NoError(t, nodes[id].Joined(soon(t, waitTimeout)))
	}
	setAllRoutes(t, nodes)
	awaitConnected(t, nodes["seed"], nodes["a"], nodes["b"])
	require.NoError(t, nodes["seed"].Close())
	awaitConnected(t, nodes["a"], nodes["b"])

	links.Cut([]string{"a"}, []string{"b"})
	links.Reset([]string{"a"}, []string{"b"})
	require.NoError(t, nodes["b"].Broadcast(bus.LaneControl, []byte("lost")))
	links.Heal()
	awaitConnected(t, nodes["a"], nodes["b"])
	require.Empty(t, nodes["a"].messages())
}

func TestResetIsRepaired(t *testing.T) {
	t.Parallel()
	links, nodes := linked(t, "a", "b")
	awaitConnected(t, nodes["a"], nodes["b"])
	for range 2 {
		links.Reset([]string{"a"}, []string{"b"})
		awaitConnected(t, nodes["a"], nodes["b"])
	}
}

func TestNextIncarnationTakesThePlaceBehindTheLinks(t *testing.T) {
	t.Parallel()
	links, nodes := linked(t, "a", "b")
	awaitConnected(t, nodes["a"], nodes["b"])
	require.NoError(t, nodes["a"].Close())
	next := record(t, "a2", newNATS(t, links.Wrap("a", bus.Config{ID: "a2", Route: "127.0.0.1:0"})))
	awaitConnected(t, next, nodes["b"])
}

func TestSetRoutesDropsWhatIsLeftOutAndKeepsJoin(t *testing.T) {
	a := record(t, "a", newNATS(t, bus.Config{ID: "a"}))
	b := record(t, "b", newNATS(t, bus.Config{ID: "b"}))
	c := record(t, "c", newNATS(t, bus.Config{ID: "c", Join: []string{a.RouteAddr()}}))
	require.NoError(t, c.SetRoutes([]string{b.RouteAddr(), c.RouteAddr()}))
	awaitConnected(t, a, b, c)
	require.NoError(t, c.SetRoutes(nil))
	awaitConnected(t, a, c)
	require.ErrorIs(t, c.SetRoutes([]string{"nowhere"}), bus.ErrConfig)
	require.NoError(t, c.Close())
	require.ErrorIs(t, c.SetRoutes([]string{b.RouteAddr()}), bus.ErrClosed)
}

func TestSetRoutesKeepsOpenRoutes(t *testing.T) {
	const count, every = 2000, 200
	a := record(t, "a", newNATS(t, bus.Config{ID: "a"}))
	b := record(t, "b", newNATS(t, bus.Config{ID: "b", Join: []string{a.RouteAddr()}}))
	awaitConnected(t, a, b)
	addrs := []string{b.RouteAddr(), porttest.Reserve(t)}
	for i := range count {
		if i%every == 0 {
			require.NoError(t, a.SetRoutes(addrs[:1+i/every%2]))
		}
		require.NoError(t, b.Broadcast(bus.LaneControl, []byte("x")))
	}
	require.Len(t, a.awaitCount(t, count), count)
}
