package bus_test

import (
	"bytes"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

// direct is a node that uses ListenDirect.
type direct struct{ viaPort }

func (d direct) Listen(receive bus.Receiver) {
	d.port.ListenDirect(func(from string, lane int, payload []byte, _ bool) { receive(from, lane, payload) })
}

func TestDirectReceiverWorksOnEveryNetwork(t *testing.T) {
	t.Parallel()
	eachNetwork(t, func(t *testing.T, net network) {
		t.Helper()
		nodes := network{t: t, add: func(id string) peer { return direct{openPort(t, net.add(id), "p")} }}.nodes("a", "b")
		require.NoError(t, nodes[0].Send("b", bus.LaneBulk, []byte("one")))
		nodes[1].awaitMessage(t, message{from: "a", lane: bus.LaneBulk, payload: "one"})
	})
}

// echoing returns two nodes. The second calls first and then echoes each payload, from within its
// direct receiver.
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
			_ = b.Send(from, lane, p) // if this fails, the test times out waiting for the answer
		}
		gathered = nil
	})
	require.Eventually(t, func() bool {
		return a.Send("b", bus.LaneControl, []byte(hello)) == nil && a.Stats().Total().Received > 0
	}, waitTimeout, 5*time.Millisecond)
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
	require.Eventually(t, func() bool { return b.Held() > count }, waitTimeout, time.Millisecond, "what waits in the server counts")
	close(goOn)
	for i, m := range a.awaitCount(t, count) {
		require.Equal(t, strconv.Itoa(i), m.payload)
	}
}

func TestDirectReceiverRunsOnTheReadLoopAndAnswersAfterAReconnect(t *testing.T) {
	t.Parallel()
	var isOnReadLoop atomic.Bool
	a, b := echoing(t, func(payload string) {
		if payload == "again" && bytes.Contains(debug.Stack(), []byte("(*Conn).readLoop")) {
			isOnReadLoop.Store(true)
		}
	})
	for _, pipe := range b.Pipes() {
		require.NoError(t, b.Kick(pipe.Cid))
	}
	require.Eventually(t, func() bool {
		return a.Send("b", bus.LaneControl, []byte("again")) == nil && len(a.messages()) > 0 && isOnReadLoop.Load()
	}, waitTimeout, time.Millisecond)
}

func TestCloseWaitsForADirectReceiver(t *testing.T) {
	t.Parallel()
	entered, goOn, closed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	a, b := echoing(t, func(payload string) {
		if payload == "wait" {
			close(entered)
			<-goOn
		}
	})
	defer close(goOn)
	require.NoError(t, a.Send("b", bus.LaneControl, []byte("wait")))
	awaitSignal(t, entered, "the receiver")
	go func() { closed <- b.Close() }()
	require.Eventually(t, func() bool { return len(b.Pipes()) == 0 }, waitTimeout, 10*time.Millisecond)
	require.Never(t, func() bool { return len(closed) > 0 }, 100*time.Millisecond, 10*time.Millisecond)
}
