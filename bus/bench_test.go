package bus_test

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

// window is the number of messages that a benchmark keeps in flight.
const window = 4096

// BenchmarkBroadcast measures broadcasts between three embedded nodes, from the sender's call to
// the call of both receivers. 16x64 is a batch of sixteen mutations in one message.
func BenchmarkBroadcast(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
		parts int
	}{{name: "64", bytes: 64, parts: 1}, {name: "16x64", bytes: 16 * 64, parts: 16}} {
		b.Run(size.name, func(b *testing.B) { benchmarkBroadcast(b, make([]byte, size.bytes), size.parts) })
	}
}

func benchmarkBroadcast(b *testing.B, payload []byte, parts int) {
	b.Helper()
	nodes, received := openThree(b)
	slots := make(chan struct{}, window)
	var sent, got atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range received {
			if n := got.Add(1); n%2 == 0 { // two receivers
				<-slots
			}
		}
	}()
	b.ReportAllocs()
	b.ResetTimer()
	for b.Loop() {
		slots <- struct{}{}
		sent.Add(1)
		if err := nodes[0].Broadcast(bus.LaneControl, payload); err != nil {
			b.Fatal(err)
		}
	}
	for range window {
		slots <- struct{}{} // all of the last window have arrived
	}
	perSecond := float64(sent.Load()) / b.Elapsed().Seconds()
	b.ReportMetric(perSecond, "msgs/s")
	b.ReportMetric(perSecond*float64(parts), "mutations/s")
	close(received)
	<-done
}

// openThree returns three connected nodes, and a channel that counts what the last two receive from
// the first.
func openThree(b *testing.B) ([]*bus.NATS, chan struct{}) {
	b.Helper()
	received := make(chan struct{}, 2*window)
	var nodes []*bus.NATS
	heard := make(chan int, 2)
	var join []string
	for i := range 3 {
		n, err := bus.Open(b.Context(), bus.Config{ID: fmt.Sprint("node", i), Route: "127.0.0.1:0", Join: join})
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, n.Close()) })
		join = []string{n.RouteAddr()}
		n.Listen(func(_ string, _ int, payload []byte) {
			if string(payload) != hello {
				received <- struct{}{}
				return
			}
			select {
			case heard <- i:
			default:
			}
		})
		nodes = append(nodes, n)
	}
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for seen := map[int]bool{}; len(seen) < 2; {
		require.NoError(b, nodes[0].Broadcast(bus.LaneControl, []byte(hello)))
		select {
		case i := <-heard:
			seen[i] = true
		case <-again.C:
		}
	}
	return nodes, received
}

// BenchmarkPublish measures the path of a sender alone, with nobody to receive.
func BenchmarkPublish(b *testing.B) {
	n, err := bus.Open(b.Context(), bus.Config{ID: "a", Route: "127.0.0.1:0"})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, n.Close()) })
	payload := make([]byte, 64)
	b.Run("broadcast", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_ = n.Broadcast(bus.LaneControl, payload)
		}
	})
	b.Run("send", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_ = n.Send("0123456789abcdef0123456789abcdef", bus.LaneControl, payload)
		}
	})
}

// tripBytes is about the size of a mutation with a value of 100 bytes.
const tripBytes = 200

// BenchmarkRoundTrip measures the floor under an acknowledged write: one payload to another node
// and back, beside the same over a bare TCP connection.
func BenchmarkRoundTrip(b *testing.B) {
	b.Run("tcp", benchmarkTCP)
	b.Run("direct", func(b *testing.B) { benchmarkTrips(b, func(p viaPort) peer { return direct{p} }) })
	b.Run("listen", func(b *testing.B) { benchmarkTrips(b, func(p viaPort) peer { return p }) })
}

func benchmarkTrips(b *testing.B, use func(viaPort) peer) {
	b.Helper()
	open := func(id string, join ...string) peer {
		n, err := bus.Open(b.Context(), bus.Config{ID: id, Route: "127.0.0.1:0", Join: join})
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, n.Close()) })
		port, err := n.Port("p")
		require.NoError(b, err)
		return use(viaPort{peer: n, port: port})
	}
	near := open("near")
	far := open("far", near.RouteAddr())
	far.Listen(func(from string, lane int, payload []byte) { _ = far.Send(from, lane, payload) })
	back := make(chan struct{}, 1)
	near.Listen(func(_ string, _ int, payload []byte) {
		if len(payload) == tripBytes {
			back <- struct{}{}
		}
	})
	require.Eventually(b, func() bool {
		return near.Send("far", bus.LaneControl, nil) == nil && near.Stats().Total().Received > 0
	}, waitTimeout, 5*time.Millisecond)
	payload := make([]byte, tripBytes)
	b.ReportAllocs()
	for b.Loop() {
		if err := near.Send("far", bus.LaneControl, payload); err != nil {
			b.Fatal(err)
		}
		<-back
	}
}

func benchmarkTCP(b *testing.B) {
	listener, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	require.NoError(b, err)
	near, err := new(net.Dialer).DialContext(b.Context(), "tcp", listener.Addr().String())
	require.NoError(b, err)
	far, err := listener.Accept()
	require.NoError(b, err)
	for _, c := range []io.Closer{listener, near, far} {
		b.Cleanup(func() { require.NoError(b, c.Close()) })
	}
	// Wrapped, so that the bytes pass through the process and are not spliced.
	go func() { _, _ = io.Copy(struct{ io.Writer }{far}, struct{ io.Reader }{far}) }()
	payload := make([]byte, tripBytes)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := near.Write(payload); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(near, payload); err != nil {
			b.Fatal(err)
		}
	}
}
