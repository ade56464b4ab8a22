package bus_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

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
