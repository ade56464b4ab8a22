package bus_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

func TestCutOffPeerCostsLittleAndTheOthersGetEverything(t *testing.T) {
	links, limit := bus.NewLinks(), memlimit.New(memlimit.MinBytes)
	t.Cleanup(links.Close)
	open := func(cfg bus.Config) *node {
		cfg.Route = "127.0.0.1:0"
		return record(t, cfg.ID, newNATS(t, links.Wrap(cfg.ID, cfg)))
	}
	a := open(bus.Config{ID: "a", Memory: limit})
	b := open(bus.Config{ID: "b", Join: []string{links.Addr("a")}})
	c := open(bus.Config{ID: "c", Join: []string{links.Addr("a")}})
	awaitConnected(t, a, b)
	awaitConnected(t, a, c)

	links.Cut([]string{"a", "b"}, []string{"c"})
	payload, numSent := []byte(strings.Repeat("x", 1<<20)), 0
	broadcast := func() {
		require.NoError(t, a.Broadcast(bus.LaneControl, payload))
		numSent++
		b.awaitCount(t, numSent)
	}
	for before := a.Stats().Total().Dropped; a.Stats().Total().Dropped == before; <-time.After(20 * time.Millisecond) {
		require.Less(t, numSent, 200, "nothing is dropped")
		broadcast()
	}
	held := limit.Usage()[memlimit.Network]
	require.Positive(t, held)
	for range 10 {
		broadcast()
	}
	require.Less(t, limit.Usage()[memlimit.Network], held+5<<20)

	links.Heal()
	awaitConnected(t, a, c)
}
