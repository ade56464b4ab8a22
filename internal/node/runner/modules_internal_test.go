package runner

import (
	"context"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// openModules returns modules with room for two small ones. Each load takes its bytes from the
// channel, and fails with ErrNotReady if they are nil.
func openModules(t *testing.T) (*modules, chan<- []byte) {
	t.Helper()
	code := make(chan []byte, 1)
	ms := newModules(plugins.Config{Workers: 1, Logger: slog.New(slog.DiscardHandler)}, 2*minModuleBytes, func(ctx context.Context, _ string) ([]byte, error) {
		select {
		case next := <-code:
			if next != nil {
				return next, nil
			}
		case <-ctx.Done():
		}
		return nil, kv.ErrNotReady
	})
	t.Cleanup(func() { require.NoError(t, ms.close()) })
	return ms, code
}

func testModule(t *testing.T) []byte {
	t.Helper()
	code, err := os.ReadFile("../../../testdata/modules/functions.wasm")
	require.NoError(t, err)
	return code
}

func mustStart(t *testing.T, ms *modules, name string) *module {
	t.Helper()
	m, err := ms.start(moduleID{sha256: name})
	require.NoError(t, err)
	return m
}

func TestCompilationOutlivesTheCallerWhoStartedIt(t *testing.T) {
	ms, code := openModules(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	first := mustStart(t, ms, "a")
	require.ErrorIs(t, ms.await(ctx, first), context.Canceled)
	require.Same(t, first, mustStart(t, ms, "a"))
	code <- testModule(t)
	require.NoError(t, ms.await(t.Context(), first))
	require.Same(t, first, mustStart(t, ms, "a"))
}

func TestOnlyPermanentFailuresToLoadAreKept(t *testing.T) {
	ms, code := openModules(t)
	code <- nil
	require.ErrorIs(t, ms.await(t.Context(), mustStart(t, ms, "a")), kv.ErrNotReady)
	code <- []byte("not WebAssembly")
	bad := mustStart(t, ms, "a")
	require.ErrorIs(t, ms.await(t.Context(), bad), kv.ErrBadModule)
	require.Same(t, bad, mustStart(t, ms, "a"))
}

func TestLeastRecentlyUsedModuleIsUnloaded(t *testing.T) {
	ms, code := openModules(t)
	load := func(name string) *module {
		code <- testModule(t)
		m := mustStart(t, ms, name)
		require.NoError(t, ms.await(t.Context(), m))
		return m
	}
	a, b := load("a"), load("b")
	ms.touch(a)
	c := load("c")
	require.Equal(t, []bool{false, true, false}, []bool{a.isUnloaded.Load(), b.isUnloaded.Load(), c.isUnloaded.Load()})
	require.Equal(t, 2*minModuleBytes, ms.loadedBytes())
}

func TestModuleThatIsRemovedWhileItLoadsIsNotKept(t *testing.T) {
	ms, code := openModules(t)
	m := mustStart(t, ms, "a")
	ms.unloadAllBut(nil)
	code <- testModule(t)
	require.NoError(t, ms.await(t.Context(), m))
	require.Zero(t, ms.loadedBytes())
}
