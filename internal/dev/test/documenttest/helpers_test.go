package documenttest_test

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
)

// cacheDir holds compiled modules for all tests of this process.
var cacheDir string //nolint:gochecknoglobals // TestMain sets it

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	os.Exit(plugintest.RunWithCache(m, &cacheDir))
}

// load loads a module with the limits of a built-in handler.
func load(tb testing.TB, module []byte) *plugins.Module {
	tb.Helper()
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, h.Close(context.Background())) })
	m, err := h.Load(tb.Context(), module, plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte})
	require.NoError(tb, err)
	return m
}

// conflict makes an input of a base and its versions, oldest first.
func conflict(base string, versions ...string) plugins.Input {
	in := plugins.Input{Key: []byte("k"), Base: &plugins.Version{Value: []byte(base)}}
	for i, v := range versions {
		in.Versions = append(in.Versions, plugins.Version{Value: []byte(v), Time: uint64(i + 1)})
	}
	return in
}

// merge returns the verdict on an input, which must be a value.
func merge(t require.TestingT, m *plugins.Module, in plugins.Input) plugins.Verdict {
	v, err := m.Resolve(context.Background(), in)
	require.NoError(t, err)
	require.Equal(t, plugins.Set, v.Kind, v.Message)
	return v
}

func inputBytes(in plugins.Input) int {
	size := len(in.Base.Value)
	for _, v := range in.Versions {
		size += len(v.Value)
	}
	return size
}

func withConfig(in plugins.Input, config string) plugins.Input {
	in.Config = []byte(config)
	return in
}
