package plugins_test

import (
	"bytes"
	"flag"
	"os"
	"sort"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest/generated"
	"github.com/kvnode/kvnode/internal/dev/plugintest/outcomes"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file of what generated handlers do again, by interpreting them")

// Nodes of all releases and architectures must reach the same verdicts with the same fuel.
func TestGeneratedHandlersDoWhatTheyAlwaysDid(t *testing.T) {
	testsize.SkipUnlessFull(t)
	const golden = "testdata/generated.golden"
	run := func(c plugins.Config) string {
		var lines bytes.Buffer
		require.NoError(t, outcomes.Printer{Host: newHost(t, c), Out: &lines}.Generated(t.Context()))
		return lines.String()
	}
	if *rewrite {
		require.NoError(t, os.WriteFile(golden, []byte(run(plugins.Config{Interpret: true})), 0o600))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), run(plugins.Config{}))
}

// The recursive function contains remainders, which the rewriter expands.
func TestMaximumCallDepthIsUnchanged(t *testing.T) {
	const deepest = 18_806
	m := load(t, generated.Deep(), plugins.Limits{Fuel: 1e9})
	calls := sort.Search(1<<20, func(n int) bool {
		_, err := m.Resolve(t.Context(), conflict("k", string(generated.DeepInput(uint32(n))), ""))
		return err != nil
	})
	require.Equal(t, deepest, calls-1)
	require.Equal(t, "out of stack: calls nest too deep", trap(t, m, conflict("k", string(generated.DeepInput(deepest+1)), "")).Reason)
}
