package builtin_test

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

var rewrite = flag.Bool("rewrite", false, "write the check reports again")

// TestTheReportsOfTheBuiltinsAreWhatACheckFinds regenerates each report, which must be unchanged
// apart from its time. -rewrite updates the files.
func TestTheReportsOfTheBuiltinsAreWhatACheckFinds(t *testing.T) {
	for _, h := range builtin.All() {
		t.Run(h.Name, func(t *testing.T) {
			fixtures, err := fixture.ReadFile(filepath.Join("../../../plugins/examples", h.Example, "fixtures.json"))
			require.NoError(t, err)
			file := filepath.Join("reports", h.Name+".check.json")
			if *rewrite {
				writeReport(t, file, examine(t, h, fixtures, time.Now().Truncate(time.Second)))
				return
			}
			raw, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Equal(t, string(raw), string(h.Report()))
			var report check.Report
			require.NoError(t, json.Unmarshal(raw, &report))
			_, err = kv.ReadCheck(raw, report.SHA256)
			require.NoError(t, err, "nodes accept it")
			if len(h.Module()) > 16<<10 { // the handlers of documents take seconds to check
				testsize.SkipUnlessFull(t)
			}
			found := examine(t, h, fixtures, report.Time)
			const hint = "run go test ./internal/plugintools/builtin -rewrite"
			require.Len(t, report.Laws, len(found.Laws), hint)
			for i, property := range found.Laws {
				require.Equal(t, property, report.Laws[i], hint)
			}
			report.Laws, found.Laws = nil, nil
			require.Equal(t, found, report, hint)
		})
	}
}

// limitsOf returns the limits with which a node installs a handler.
func limitsOf(h builtin.Handler) plugins.Limits {
	l := plugins.Limits{Fuel: h.Fuel, MemoryPerByte: plugins.DefaultMemoryPerByte}
	if h.Fuel == 0 {
		l.FuelPerByte = plugins.DefaultFuelPerByte
	}
	return l
}

// examine checks a handler as a node runs it.
func examine(t *testing.T, h builtin.Handler, fixtures []fixture.Case, at time.Time) check.Report {
	t.Helper()
	var mode kv.MergeMode
	if h.ThreeWay {
		mode = kv.MergeThreeWay
	}
	report, err := check.Run(t.Context(), h.Module(), check.Config{
		Limits: limitsOf(h), Merge: mode, Fixtures: fixtures, Seed: 1, Now: func() time.Time { return at },
	})
	require.NoError(t, err)
	return report.Fit(kv.MaxCheckBytes - 1)
}

func writeReport(t *testing.T, file string, report check.Report) {
	t.Helper()
	raw, err := json.MarshalIndent(report, "", "  ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, append(raw, '\n'), 0o644))
}
