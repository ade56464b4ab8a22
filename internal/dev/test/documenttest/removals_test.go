package documenttest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestRemovalsWinOnlyWithTheFlag(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, host.Close(t.Context())) }()
	module, err := host.Load(t.Context(), examples.JSONMerge(), plugins.Limits{})
	require.NoError(t, err)
	cases, err := fixture.ReadFile("../../../../plugins/examples/jsonmerge/removals.json")
	require.NoError(t, err)
	results, err := fixture.Run(t.Context(), module, cases)
	require.NoError(t, err)
	for _, r := range results {
		require.True(t, r.Passed, "%+v", r)
	}

	cases[0].RemovalsWin = false
	verdict, err := module.Resolve(t.Context(), cases[0].Input())
	require.NoError(t, err)
	require.JSONEq(t, `{"a":[{"id":1,"n":4}]}`, string(verdict.Value))
}
