package check_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

func TestAnUpgradeIsCheckedLikeARule(t *testing.T) {
	module := rulesplugin.WithoutCheck(rulesplugin.Shaped(2, `{"/quantity":"sum"}`))
	examine := func(edit string) check.Report {
		cases, err := fixture.Read(strings.NewReader(`[{"key":"k","base":{"value":{"json":{"parts":1,"a":"x"}}},
			"versions":[{"value":{"json":{"quantity":1,"a":"x","shape":2}}},{"value":{"json":` + edit + `}}]}]`))
		require.NoError(t, err)
		r, err := check.Run(t.Context(), module, check.Config{Fixtures: cases, Runs: 3, Limits: plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte}})
		require.NoError(t, err)
		return r
	}
	r := examine(`{"parts":2,"a":"x"}`)
	require.Empty(t, broken(r))
	for _, name := range []string{"upgrade", "size", "rule-types", "rule-errors"} {
		require.Equal(t, check.Held, property(t, r, name).State, name)
	}
	require.Contains(t, property(t, examine(`{"a":"!fail"}`), "rule-errors").Problem, "the upgrade of a document: cannot convert")

	// This upgrade renames notes to parts, and parts to quantity.
	again := strings.Replace(string(module), `"report"`, `"parts" `, 1)
	module = []byte(again)
	require.Contains(t, property(t, examine(`{"notes":"x"}`), "upgrade").Problem, "a second upgrade of")
}
