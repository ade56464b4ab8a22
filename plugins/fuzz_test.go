package plugins_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// small is the size up to which modules are cheap enough to try in large numbers.
const small = 32 << 10

// committed returns this repository's modules whose size satisfies right, by path.
func committed(tb testing.TB, right func(int) bool) map[string][]byte {
	tb.Helper()
	modules := map[string][]byte{}
	for _, pattern := range []string{"../testdata/modules/*.wasm", "../internal/base/meter/testdata/*.wasm", "examples/*/*.wasm"} {
		paths, err := filepath.Glob(pattern)
		require.NoError(tb, err)
		require.NotEmpty(tb, paths, pattern)
		for _, path := range paths {
			module, err := os.ReadFile(path)
			require.NoError(tb, err)
			if right(len(module)) {
				modules[path] = module
			}
		}
	}
	return modules
}

// tight returns limits under which every call is short.
func tight() plugins.Limits {
	return plugins.Limits{MemoryBytes: 1 << 20, Fuel: 200_000, InitFuel: 200_000, StackBytes: 256 << 10, TableEntries: 1000}
}

// FuzzLoad checks that any input is either refused with a reason, or runs deterministically and
// within its fuel.
func FuzzLoad(f *testing.F) {
	for _, module := range committed(f, func(n int) bool { return n <= small }) {
		f.Add(module)
	}
	h := newHost(f, plugins.Config{})
	f.Fuzz(func(t *testing.T, module []byte) {
		survives(t, h, module)
	})
}

// survives loads and runs a module, and returns the result.
func survives(t *testing.T, h *plugins.Host, module []byte) loadResult {
	t.Helper()
	m, err := h.Load(t.Context(), module, tight())
	if err != nil {
		require.ErrorIs(t, err, plugins.ErrModule)
		require.NotErrorIs(t, err, plugins.ErrHost)
		return refused
	}
	in := conflict("key", `{"lines":[{"sku":"apple","qty":1}]}`, "b\na")
	v, err := m.Resolve(t.Context(), in)
	again, againErr := m.Resolve(t.Context(), in)
	require.Equal(t, v, again)
	require.Equal(t, err, againErr)
	survivesCalls(t, m)
	require.NoError(t, m.Close(t.Context()))
	if err == nil {
		require.LessOrEqual(t, v.Fuel, tight().Fuel)
		return resolved
	}
	var trap *plugins.Trap
	require.ErrorAs(t, err, &trap)
	return trapped
}

// survivesCalls calls the functions that a module has. Each must answer, refuse or trap within its
// fuel.
func survivesCalls(t *testing.T, m *plugins.Module) {
	t.Helper()
	for _, kind := range []functions.Kind{functions.Command, functions.Query} {
		if m.Exports(kind) != nil {
			continue
		}
		out, err := m.Call(t.Context(), kind, functionInput("move 1", "5", "-"))
		require.LessOrEqual(t, out.Fuel, m.Limits().Fuel)
		switch _, isTrap := errors.AsType[*plugins.Trap](err); {
		case err == nil:
			require.Len(t, out.Writes, 2)
		case !isTrap:
			require.ErrorIs(t, err, kv.ErrRefused)
		}
	}
}

// loadResult is the result of loading and running a module.
type loadResult int

const (
	refused loadResult = iota
	resolved
	trapped
)
