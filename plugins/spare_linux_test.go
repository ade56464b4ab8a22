package plugins_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/plugins"
)

// growing returns a conflict on which the module "leftover" grows by so many pages.
func growing(pages byte) plugins.Input { return conflict(string([]byte{pages}), "a", "b") }

func TestACallSeesNothingInTheMemoryThatAnEarlierOneHasGrown(t *testing.T) {
	module := plugintest.Module(t, "leftover")
	for _, c := range []struct{ interpret, hasPageTable bool }{{false, true}, {false, false}, {true, true}} {
		h := newHost(t, plugins.Config{Interpret: c.interpret})
		fresh := func() *plugins.Module {
			m, err := h.Load(t.Context(), module, plugins.Limits{})
			require.NoError(t, err)
			return m
		}
		m := fresh()
		if !c.hasPageTable {
			plugins.ForgetPageTable(m)
		}
		first := plugins.IdleInstance(m)
		for _, pages := range []byte{3, 3, 1, 5, 2} {
			v := resolve(t, m, growing(pages))
			require.Equal(t, "\x02\x00\x00\x00\x00\x00\x00\x00", string(v.Value), "%+v", c)
			require.Equal(t, resolve(t, fresh(), growing(pages)), v)
			require.Same(t, first, plugins.IdleInstance(m))
		}
		outside := trap(t, m, growing(0))
		require.Contains(t, outside.Reason, "out of bounds")
		require.Equal(t, trap(t, fresh(), growing(0)), outside)
	}
}

func TestSpareMemoryIsBoundedCountedAndReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := memlimit.New(256 << 20) // allows 8 MiB
		var offHeap offHeapCounter
		limit.UseProcess(&offHeap)
		h := newHost(t, plugins.Config{Memory: limit})
		var modules [2]*plugins.Module
		for i := range modules {
			var err error
			modules[i], err = h.Load(t.Context(), plugintest.Module(t, "leftover"), plugins.Limits{Fuel: 1e9})
			require.NoError(t, err)
		}
		mebibytes := func() [2]int64 { return [2]int64{limit.Usage()[memlimit.Plugins] >> 20, offHeap.Load() >> 20} }
		want := resolve(t, modules[0], growing(80))
		for _, m := range []*plugins.Module{modules[0], modules[1], modules[0]} {
			require.Equal(t, want, resolve(t, m, growing(80)))
			require.InDelta(t, 5.5, mebibytes()[0], 0.5, "only one of the two fits")
			require.Zero(t, limit.Usage()[memlimit.Requests])
		}
		for range 3 { // calls that need little do not keep the rest
			resolve(t, modules[0], growing(1))
			<-time.After(2 * time.Second)
		}
		require.Zero(t, mebibytes())
		require.Equal(t, want, resolve(t, modules[0], growing(80)))
		require.NoError(t, h.Close(t.Context()))
		<-time.After(time.Minute)
		require.Zero(t, limit.Usage()[memlimit.Plugins])
		require.Zero(t, offHeap.Load())
	})
}

func TestAMemoryAtItsLimitIsAsGoodAsNewForTheNextCall(t *testing.T) {
	m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryBytes: 1 << 20})
	small := resolve(t, m, framed("k", 200))
	require.Equal(t, 1<<20, memoryOf(resolve(t, m, framed("g", 200)).Value))
	require.Equal(t, small, resolve(t, m, framed("k", 200)))
}
