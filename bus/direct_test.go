package bus_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

// direct is a node that uses Queue, Flush and ListenDirect.
type direct struct{ viaPort }

func (d direct) Broadcast(lane int, payload []byte) error { return d.Send("", lane, payload) }

func (d direct) Send(to string, lane int, payload []byte) error {
	defer d.port.Flush()
	return d.port.Queue(to, lane, payload)
}

func (d direct) Listen(receive bus.Receiver) {
	d.port.ListenDirect(func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) })
}

func TestDirectCallsWorkOnEveryNetwork(t *testing.T) {
	t.Parallel()
	eachNetwork(t, func(t *testing.T, net network) {
		t.Helper()
		nodes := network{t: t, add: func(id string) peer { return direct{openPort(t, net.add(id), "p")} }}.nodes("a", "b")
		require.NoError(t, nodes[0].Send("b", bus.LaneBulk, []byte("one")))
		nodes[1].awaitMessage(t, message{from: "a", lane: bus.LaneBulk, payload: "one"})
	})
}

// echoing returns a node, and one that answers all it gets from within its direct receiver. Before
// it does, it calls first.
func echoing(t *testing.T, first func(payload string)) (a *node, b *bus.NATS) {
	t.Helper()
	a = record(t, "a", newNATS(t, bus.Config{ID: "a"}))
	b = newNATS(t, bus.Config{ID: "b", Join: []string{a.RouteAddr()}})
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	var gathered [][]byte
	b.ListenDirect(func(from string, lane int, payload []byte, more bool) {
		first(string(payload))
		if gathered = append(gathered, payload); more {
			return
		}
		for _, p := range gathered {
			_ = b.Queue(from, lane, p) // the test misses the answer
		}
		gathered = nil
		b.Flush()
	})
	require.Eventually(t, func() bool {
		return a.Send("b", bus.LaneControl, []byte(hello)) == nil && a.Stats().Total().Received > 0
	}, patience, 5*time.Millisecond)
	return a, b
}

func TestDirectReceiverMayBlockAndAnswerAndIsToldTheLastOfABatch(t *testing.T) {
	t.Parallel()
	const count = 5000
	goOn := make(chan struct{})
	a, b := echoing(t, func(payload string) {
		if payload == "0" {
			select {
			case <-goOn:
			case <-t.Context().Done():
			}
		}
	})
	for i := range count {
		require.NoError(t, a.Send("b", bus.LaneControl, []byte(strconv.Itoa(i))))
	}
	require.Eventually(t, func() bool { return b.Held() > count }, patience, time.Millisecond, "what waits in the server counts")
	close(goOn)
	for i, m := range a.awaitCount(t, count) {
		require.Equal(t, strconv.Itoa(i), m.payload)
	}
}

func TestPayloadThatLooksLikeTheProtocolStaysAPayload(t *testing.T) {
	t.Parallel()
	const payload = "\r\nPING\r\n-ERR 'no'\r\nMSG a 0 1\r\n"
	a, _ := echoing(t, func(string) {})
	require.NoError(t, a.Send("b", bus.LaneControl, []byte(payload)))
	a.awaitMessage(t, message{from: "b", payload: payload})
}

func TestCloseSendsWhatIsQueued(t *testing.T) {
	t.Parallel()
	a, b := echoing(t, func(string) {})
	require.NoError(t, b.Queue("a", bus.LaneControl, []byte("last")))
	require.NoError(t, b.Close())
	a.awaitMessage(t, message{from: "b", payload: "last"})
}

func TestLaneOnWhichTheEmbeddedServerHangsUpTellsTheLossAndComesBack(t *testing.T) {
	t.Parallel()
	lost, losses := signal()
	n := newNATS(t, bus.Config{ID: "a", OnLoss: lost})
	a := record(t, "a", n)
	for _, pipe := range n.Pipes() {
		require.NoError(t, n.Kick(pipe.Cid))
	}
	awaitSignal(t, losses, "OnLoss")
	require.Eventually(t, func() bool {
		return n.Broadcast(bus.LaneControl, nil) == nil && n.Broadcast(bus.LaneBulk, nil) == nil
	}, patience, time.Millisecond)
	meet(t, a, record(t, "b", newNATS(t, bus.Config{ID: "b", Join: []string{a.RouteAddr()}})))
}
