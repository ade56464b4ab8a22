package plugins_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/plugins"
)

func TestATrapNamesItsFunctions(t *testing.T) {
	for _, interpret := range []bool{false, true} {
		host := newHost(t, plugins.Config{Interpret: interpret})
		m, err := host.Load(t.Context(), plugintest.Module(t, "named"), plugins.Limits{Fuel: 2_000_000})
		require.NoError(t, err)
		for key, want := range map[string]string{
			"divide":  "integer divide by zero (in average, called from kv_handle, called from ",
			"loop":    "(in spin, called from kv_handle, called from ",
			"recurse": "(in descend, called from descend, called from descend)",
			"trap":    "unreachable (in " + strings.Repeat("long_", 20) + ", called from kv_handle",
		} {
			require.Contains(t, trap(t, m, conflict(key, "a", "b")).Reason, want)
		}
	}
}
