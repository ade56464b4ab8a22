package plugins_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// exhaust reserves all that is left of a limit, and returns a function that releases it.
func exhaust(l *memlimit.Limit) (release func()) {
	l.Force(l.Bytes())
	return func() { l.Release(l.Bytes()) }
}

func requireNoMemory(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, plugins.ErrHost)
	require.ErrorIs(t, err, kv.ErrOverloaded)
	require.NotErrorIs(t, err, plugins.ErrModule)
	require.NotErrorAs(t, err, new(*plugins.Trap))
}

func TestAModuleNeverLearnsThatItsNodeIsShortOfMemory(t *testing.T) {
	for _, config := range []plugins.Config{{}, {Interpret: true}} {
		for _, reset := range []plugins.Reset{plugins.ResetStrict, plugins.ResetNone} {
			synctest.Test(t, func(t *testing.T) {
				config.Memory = memlimit.New(256 << 20)
				h, module, limits := newHost(t, config), plugintest.Module(t, "greedy"), plugins.Limits{Reset: reset}
				m, err := h.Load(t.Context(), module, limits)
				require.NoError(t, err)
				release := exhaust(config.Memory)
				for _, in := range []plugins.Input{framed("g", 200), framed("g", 200), framed("k", 1<<20)} {
					_, err = m.Resolve(t.Context(), in)
					requireNoMemory(t, err)
				}
				_, err = m.Call(t.Context(), functions.Query, functions.Input{})
				requireNoMemory(t, err)
				_, err = h.Check(t.Context(), module, limits)
				requireNoMemory(t, err)
				release()

				// Now there is room for a new instance, but not for its growth or for a large frame.
				config.Memory.Force(config.Memory.Room() - 2<<20)
				for _, in := range []plugins.Input{framed("g", 200), framed("k", 4<<20)} {
					_, err = m.Resolve(t.Context(), in)
					requireNoMemory(t, err)
				}
				config.Memory.Release(config.Memory.Usage()[memlimit.Requests])
				require.Equal(t, 16<<20, memoryOf(resolve(t, m, framed("g", 200)).Value))
				require.NoError(t, m.Doubt())
				require.NoError(t, m.FunctionDoubt())
			})
		}
	}
}

func TestAnEndUsersCallWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := memlimit.New(256 << 20)
		m, err := newHost(t, plugins.Config{Memory: limit}).Load(t.Context(), plugintest.Module(t, "greedy"), plugins.Limits{})
		require.NoError(t, err)
		time.AfterFunc(5*time.Second, exhaust(limit))
		v, err := m.Resolve(memlimit.WithUser(t.Context(), new(memlimit.User)), framed("g", 200))
		require.NoError(t, err)
		require.Equal(t, 16<<20, memoryOf(v.Value))
		require.Zero(t, limit.Usage()[memlimit.Requests])
	})
}

// offHeapCounter is a memlimit.Process.
type offHeapCounter struct{ atomic.Int64 }

func (c *offHeapCounter) AddOffHeap(bytes int64) { c.Add(bytes) }
func (*offHeapCounter) IsShortOfMemory() bool    { return false }

func TestPluginsGiveAllTheirMemoryBack(t *testing.T) {
	limit := memlimit.New(256 << 20) // too little to keep the first call's memory as spare
	var offHeap offHeapCounter
	limit.UseProcess(&offHeap)
	m, err := newHost(t, plugins.Config{Memory: limit}).Load(t.Context(), plugintest.Module(t, "greedy"), plugins.Limits{Reset: plugins.ResetNone})
	require.NoError(t, err)
	resolve(t, m, framed("g", 1<<20))
	require.Less(t, limit.Usage()[memlimit.Plugins], int64(1<<20))
	resolve(t, m, framed("g", 200)) // the instance is reused, and stays large
	require.Greater(t, limit.Usage()[memlimit.Plugins], int64(16<<20))
	require.Zero(t, limit.Usage()[memlimit.Requests])
	require.Equal(t, runtime.GOOS == "linux", offHeap.Load() > 16<<20)
	require.NoError(t, m.Close(t.Context()))
	require.Equal(t, map[memlimit.Use]int64{memlimit.Plugins: 0, memlimit.Requests: 0}, limit.Usage())
	require.Zero(t, offHeap.Load())
}

func TestLoadedModulesAreBoundedByTheNodesMemory(t *testing.T) {
	limit := memlimit.New(256 << 20)
	h := newHost(t, plugins.Config{Memory: limit})
	untrack := limit.Track(memlimit.Plugins, func() int64 { return 64 << 20 })
	_, err := h.Load(t.Context(), examples.Newest(), plugins.Limits{})
	require.NoError(t, err)
	_, err = h.Load(t.Context(), examples.Newest(), plugins.Limits{})
	requireNoMemory(t, err)
	untrack()
	_, err = h.Load(t.Context(), examples.Newest(), plugins.Limits{})
	require.NoError(t, err)
}

func TestLargeDocumentsMergeOnAFullNode(t *testing.T) {
	limit := memlimit.New(512 << 20)
	limit.Track(memlimit.Tables, limit.DataShare)
	m, err := newHost(t, plugins.Config{Memory: limit, CacheDir: cacheDir}).Load(t.Context(), examples.JSONMerge(),
		plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte})
	require.NoError(t, err)
	const row = `{"name":"Anna Smith","age":31,"tags":["a","b"],"ok":true},`
	document := func(a, b string) string {
		return `{"a":` + a + `,"b":` + b + `,"rows":[` + strings.Repeat(row, 1<<20/len(row)) + `{}]}`
	}
	in := conflict("k", document("1", "0"), document("0", "2"))
	in.Base = &plugins.Version{Value: []byte(document("0", "0"))}
	v := resolve(t, m, in)
	require.Equal(t, plugins.Set, v.Kind, v.Message)
	require.Contains(t, string(v.Value[:20]), `"a":1,"b":2`)
}
