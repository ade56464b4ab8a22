package check_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestEachFaultOfARuleOrACheckBreaksItsProperty(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{Workers: 1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.WithoutCancel(t.Context()))) })
	m, err := host.Load(t.Context(), ownrules.Link(plugintest.Module(t, "checked"), examples.JSONMerge()), plugins.Limits{Fuel: 500_000})
	require.NoError(t, err)
	s := subject(func(in plugins.Input) (plugins.Verdict, error) { return m.Resolve(t.Context(), in) })
	s.Info, s.Limits, s.Reused = m.Info(), m.Limits(), m
	for fault, want := range map[string]string{
		"none": "", "types": "rule-types", "deletes": "write-traps", "binary": "write-hostile", "large": "write-size", "steps": "write-combined",
	} {
		t.Run(fault, func(t *testing.T) {
			cases, err := fixture.ReadFile("../../../testdata/modules/checked.json")
			require.NoError(t, err)
			for i := range cases {
				cases[i].Config = fault
			}
			r := run(t, s, check.Config{Fixtures: cases, Runs: 5})
			require.Equal(t, want, broken(r))
			require.Equal(t, fault == "none" || fault == "steps", r.OK())
			require.Less(t, r.Fuel.Max, uint64(50_000), "json-merge's fuel is not the plugin's")
			for _, p := range r.Laws {
				require.Positive(t, p.Count, p.Name)
			}
			if fault == "none" || fault == "large" {
				return
			}
			var file bytes.Buffer
			require.NoError(t, fixture.Write(&file, []fixture.Case{*property(t, r, want).Counterexample}))
			pasted, err := fixture.Read(&file)
			require.NoError(t, err)
			fixed := pasted[0]
			fixed.Config = "none"
			results, err := fixture.Run(t.Context(), m, append(pasted, fixed))
			require.NoError(t, err)
			require.False(t, results[0].Passed, "the counterexample fails as a fixture")
			require.True(t, results[1].Passed, "it passes without the fault")
		})
	}
}
