package examples_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestCommittedModulesDoWhatTheirFixturesExpect(t *testing.T) {
	files, err := filepath.Glob("*/fixtures.json")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 6)
	for _, file := range files {
		name := filepath.Dir(file)
		t.Run(name, func(t *testing.T) {
			cases, err := fixture.ReadFile(file)
			require.NoError(t, err)
			require.NotEmpty(t, cases)
			module, err := examples.Read(os.DirFS("."), name)
			require.NoError(t, err)
			// Compiling a module with a language's runtime takes seconds.
			isCompiled := testsize.Pick(len(module) < 1<<20, true)
			open := interpret
			if isCompiled {
				open = load
			}
			m := open(t, module)
			results, err := fixture.Run(t.Context(), m, cases)
			require.NoError(t, err)
			require.Equal(t, slices.Contains([]string{"addremove", "cart", "growset", "jsonmerge", "people", "profile", "textmerge"}, name), m.Info().ThreeWay)
			isConfigured := slices.ContainsFunc(cases, func(c fixture.Case) bool { return c.Config != "" })
			require.Equal(t, isConfigured, m.Info().Configurable, "an SDK exports check_config only if asked to")
			if m.Info().ThreeWay {
				pairwise, err := fixture.Run(t.Context(), fixture.ThreeWay(m), cases)
				require.NoError(t, err)
				results = append(results, pairwise...)
			}
			for _, r := range results {
				require.True(t, r.Passed, "%s: %s%s", r.Case, r.Trap, r.Difference)
			}
			if isCompiled {
				reusesItsInstance(t, m, cases[0]) // the interpreter allocates in every call
			}
			exportsOnlyWhatItsFixturesCall(t, m, cases)
		})
	}
}

// reusesItsInstance checks that an SDK preallocates its heap. If memory grows during a call, the
// next call needs a new instance, which costs a hundred allocations and half a millisecond.
func reusesItsInstance(t *testing.T, m *plugins.Module, c fixture.Case) {
	t.Helper()
	require.Less(t, testing.AllocsPerRun(20, firstCall(t, m, c)), 20.0)
}

// firstCall returns a function that resolves a case's conflict, or makes its first call.
func firstCall(tb testing.TB, m *plugins.Module, c fixture.Case) func() {
	tb.Helper()
	if c.Sequence == nil {
		in := c.Input()
		return func() {
			_, err := m.Resolve(tb.Context(), in)
			require.NoError(tb, err)
		}
	}
	calls, err := c.Sequence.Calls(tb.Context(), m)
	require.NoError(tb, err)
	return func() {
		_, err := m.Call(tb.Context(), calls[0].Kind, calls[0].Input)
		require.NoError(tb, err)
	}
}

// exportsOnlyWhatItsFixturesCall checks that an SDK exports no function that the author did not
// write, and that the handler which it supplies in place of a missing one answers with an error.
func exportsOnlyWhatItsFixturesCall(t *testing.T, m *plugins.Module, cases []fixture.Case) {
	t.Helper()
	called, hasHandler := map[functions.Kind]bool{}, false
	for _, c := range cases {
		if c.Sequence == nil {
			hasHandler = true
			continue
		}
		calls, err := c.Sequence.Calls(t.Context(), m)
		require.NoError(t, err)
		for _, call := range calls {
			called[call.Kind] = true
		}
	}
	for _, kind := range []functions.Kind{functions.Command, functions.Query} {
		require.Equal(t, called[kind], m.Exports(kind) == nil, kind)
	}
	if !hasHandler {
		require.Regexp(t, `^failed ".*no (conflict )?handler`, resolve(t, m, conflict("k", "a", strings.Repeat("b", 100_000))))
	}
}

// BenchmarkFirstFixture is a call of each example on the first of its fixtures.
func BenchmarkFirstFixture(b *testing.B) {
	files, err := filepath.Glob("*/fixtures.json")
	require.NoError(b, err)
	for _, file := range files {
		name := filepath.Dir(file)
		b.Run(name, func(b *testing.B) {
			cases, err := fixture.ReadFile(file)
			require.NoError(b, err)
			module, err := examples.Read(os.DirFS("."), name)
			require.NoError(b, err)
			call := firstCall(b, load(b, module), cases[0])
			b.ReportAllocs()
			for b.Loop() {
				call()
			}
		})
	}
}

func TestReadNamesWhatIsMissingOrBroken(t *testing.T) {
	dir := t.TempDir()
	_, err := examples.Read(os.DirFS(dir), "x")
	require.ErrorIs(t, err, os.ErrNotExist)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "x"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x", "x.wasm.gz"), []byte("no"), 0o600))
	_, err = examples.Read(os.DirFS(dir), "x")
	require.ErrorContains(t, err, "unpack x/x.wasm.gz")
}
