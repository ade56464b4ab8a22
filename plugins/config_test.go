package plugins_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

func TestCheckConfigSaysWhyAConfigurationIsRejected(t *testing.T) {
	m := load(t, plugintest.Module(t, "configured"), plugins.Limits{Fuel: 1000, FuelPerByte: 1})
	require.True(t, m.Info().Configurable)
	for config, reason := range map[string]string{
		"! no such rule": "! no such rule",
		"?":              "the module rejected it without a reason",
		"T":              "check_config trapped: unreachable",
		"L":              "check_config trapped: out of fuel: more than 1072 units",
		"S":              "check_config trapped: malformed answer: unknown status: status 7",
		"P":              "check_config trapped: malformed answer: output outside memory",
		"a\xff":          "it is not UTF-8 text",
		strings.Repeat("a", plugins.MaxConfigBytes+1): "it has 16385 bytes, at most 16384 are allowed",
	} {
		err := m.CheckConfig(t.Context(), []byte(config))
		require.ErrorIs(t, err, plugins.ErrHandlerConfig)
		require.ErrorContains(t, err, "bad handler configuration: "+reason)
		_, isTrap := errors.AsType[*plugins.Trap](err)
		require.False(t, isTrap, "a trap would count against the handler")
		require.NoError(t, m.CheckConfig(t.Context(), []byte(strings.Repeat("a", plugins.MaxConfigBytes))))
	}
	require.NoError(t, m.Close(t.Context()))
	err := m.CheckConfig(t.Context(), []byte("a"))
	require.ErrorIs(t, err, plugins.ErrHost)
	require.NotErrorIs(t, err, plugins.ErrHandlerConfig)
}

func TestAModuleWithoutTheExportNeverIgnoresAConfiguration(t *testing.T) {
	echo := plugintest.Module(t, "echo")
	for reason, module := range map[string][]byte{
		"it does not export check_config":     echo,
		"it exports check_config as () -> (i": wasm.WithExport(echo, abi.ExportCheckConfig, wasm.ExportedFunc),
	} {
		m := load(t, module, plugins.Limits{})
		require.False(t, m.Info().Configurable)
		require.NoError(t, m.CheckConfig(t.Context(), nil))
		err := m.CheckConfig(t.Context(), []byte("rules"))
		require.ErrorIs(t, err, plugins.ErrHandlerConfig)
		require.ErrorContains(t, err, reason)
		in := conflict("k", "a", "b")
		require.Equal(t, plugins.Set, resolve(t, m, in).Kind)
		in.Config = []byte("rules")
		require.Equal(t, plugins.Verdict{Kind: plugins.Failed, Message: err.Error()}, resolve(t, m, in))
	}
}

func TestAHandlerGetsItsConfiguration(t *testing.T) {
	in := conflict("k", "a", "b")
	in.Config = []byte("rules")
	require.Equal(t, "rules", string(resolve(t, load(t, plugintest.Module(t, "configured"), plugins.Limits{}), in).Value))
}

func TestOnlyAConfigurationThatIsNotEmptyChangesTheSeed(t *testing.T) {
	seed := func(config []byte) uint64 {
		in := conflict("k", "a", "b")
		in.Config = config
		return plugins.Seed(in)
	}
	require.Equal(t, seed(nil), seed([]byte{}))
	require.NotEqual(t, seed(nil), seed([]byte("a")))
	require.NotEqual(t, seed([]byte("a")), seed([]byte("b")))
}

func TestOverlapsAreReadWithinBounds(t *testing.T) {
	m := load(t, plugintest.Module(t, "configured"), plugins.Limits{})
	long := strings.Repeat("x", abi.MaxOverlapBytes-4)
	for name, c := range map[string]struct {
		list      string
		aux       uint64
		isOutside bool
		want      []string
	}{
		"two places":                     {list: "/a\n/b\n", aux: 2, want: []string{"/a", "/b"}},
		"the whole document":             {list: "\n", aux: 1, want: []string{""}},
		"no last line end":               {list: "/a\n/b", aux: 2, want: []string{"/a", "/b"}},
		"a list without a number":        {list: "/a\n"},
		"a number without a list":        {aux: 3},
		"more places than the number":    {list: "/a\n/b\n", aux: 1, want: []string{"/a"}},
		"a list outside memory":          {list: "/a\n/b\n/c\n", aux: 3, isOutside: true},
		"invalid UTF-8":                  {list: "/\xff\xfe\n", aux: 1, want: []string{"/?"}},
		"a list of exactly 4 KiB":        {list: long + "\n/a\n", aux: 2, want: []string{long, "/a"}},
		"a list that the handler cut":    {list: long + "\n/ab", aux: 2, want: []string{long}},
		"a longer list":                  {list: long + "\n/abc\n/d\n", aux: 3, want: []string{long}},
		"one place of more than 4 KiB":   {list: long + long + "\n", aux: 1},
		"a number that exceeds an int32": {list: "/a\n", aux: math.MaxUint32, want: []string{"/a"}},
	} {
		in := conflict(c.list, "a", "b")
		in.Config, in.Versions[0].Origin = []byte("value"), c.aux
		if c.isOutside {
			in.Versions[0].Time = 0
		}
		v := resolve(t, m, in)
		require.Equal(t, "value", string(v.Value), name)
		require.Equal(t, c.want, v.Overlaps, name)
		require.Equal(t, int(min(c.aux, math.MaxInt32)), v.NumOverlaps, name)
	}
}
