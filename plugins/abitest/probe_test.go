package abitest_test

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins/abitest"
)

func TestTheGoProbeConforms(t *testing.T) {
	testsize.SkipUnlessFull(t)
	conforms(t, plugintest.BuildGo(t, "plugins/abitest/probe/go"), "stamps: one")
}

// conforms runs the kit. Every check must be supported, and pass. The optional ones must have been made.
func conforms(t *testing.T, probe []byte, optional ...string) {
	t.Helper()
	report, err := abitest.Run(t.Context(), probe)
	require.NoError(t, err)
	for _, c := range report.Checks {
		require.Empty(t, c.Failure, c.Name)
		require.False(t, c.Unsupported, c.Name)
	}
	for _, name := range optional {
		require.True(t, slices.ContainsFunc(report.Checks, func(c abitest.Check) bool { return c.Name == name }), name)
	}
	require.Greater(t, len(report.Checks), 40)
}

func TestTheCProbeConforms(t *testing.T) { conforms(t, readProbe(t, "c"), "stamps: one") }

func TestTheCPlusPlusProbeConforms(t *testing.T) { conforms(t, readProbe(t, "cpp"), "stamps: one") }

func TestTheRustProbeConforms(t *testing.T) { conforms(t, readProbe(t, "rust"), "stamps: one") }

func TestTheZigProbeConforms(t *testing.T) { conforms(t, readProbe(t, "zig"), "stamps: one") }

func TestTheAssemblyScriptProbeConforms(t *testing.T) {
	conforms(t, readProbe(t, "assemblyscript"), "stamps: one")
}

func TestTheProbesForRulesConform(t *testing.T) {
	testsize.SkipUnlessFull(t) // each compiles json-merge
	for _, language := range []string{"c", "cpp", "zig", "assemblyscript"} {
		t.Run(language, func(t *testing.T) {
			probe, err := os.ReadFile("probe/" + language + "/rules.wasm")
			require.NoError(t, err)
			report, err := abitest.Run(t.Context(), probe)
			require.NoError(t, err)
			require.Greater(t, len(report.Checks), 20)
			for _, c := range report.Checks {
				require.Empty(t, c.Failure, c.Name)
			}
		})
	}
}
