package handlers

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestHandlersAreGivenTheExpiryTimeOfEachVersion(t *testing.T) {
	in := inputOf("k", []engine.Sibling{{}, {Ends: enginetest.InstantOf(1790000000123)}})
	require.Zero(t, in.Versions[0].Expires)
	require.Equal(t, uint64(1790000000123), in.Versions[1].Expires)
}

func TestAModuleIsThreeWayIfItExportsTheMarkerFunction(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	for name, c := range map[string]struct {
		module []byte
		want   bool
	}{
		"no export":      {examples.Newest(), false},
		"a function":     {wasm.WithExport(examples.Newest(), abi.ExportThreeWay, wasm.ExportedFunc), true},
		"not a function": {wasm.WithExport(examples.Newest(), abi.ExportThreeWay, wasm.ExportedMemory), false},
	} {
		info, err := Resolver{Host: host}.Check(t.Context(), c.module, kv.Limits{})
		require.NoError(t, err, name)
		require.Equal(t, c.want, info.ThreeWay, name)
	}
}

func TestOnlyTheBuiltinsForDocumentsAreThreeWay(t *testing.T) {
	for _, name := range BuiltinNames() {
		h, ok := Builtin(name)
		require.True(t, ok, name)
		require.Equal(t, name == "json-merge" || name == "text-merge", h.ThreeWay, name)
	}
}

func TestLoadedHandlerGetsItsConfigurationAndReportsOverlaps(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	r := Resolver{Host: host}
	loaded, err := r.Load(t.Context(), examples.JSONMerge(), r.Defaults())
	require.NoError(t, err)
	configurable, ok := loaded.(engine.ConfigurableHandler)
	require.True(t, ok)
	require.ErrorIs(t, configurable.CheckConfig(t.Context(), "["), kv.ErrBadOption)

	versions := []engine.Sibling{{Value: []byte(`{"a":2,"b":2}`), Stamp: 1}, {Value: []byte(`{"a":3,"b":3}`), Stamp: 2}}
	v, err := configurable.WithConfig(`{"/a":"sum"}`).Judge(t.Context(), "k", versions, &engine.Sibling{Value: []byte(`{"a":1,"b":1}`)})
	require.NoError(t, err)
	require.JSONEq(t, `{"a":4,"b":3}`, string(v.Value))
	require.Equal(t, []string{"/b"}, v.Overlaps)
	require.Equal(t, 1, v.NumOverlaps)
}

func TestCheckReportsTheFuelOfTheInitialization(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	want, err := host.Check(t.Context(), examples.PNCounter(), plugins.Limits{})
	require.NoError(t, err)
	require.NotZero(t, want.InitFuel)
	got, err := Resolver{Host: host}.Check(t.Context(), examples.PNCounter(), kv.Limits{})
	require.NoError(t, err)
	require.Equal(t, want.InitFuel, got.InitFuel)
}

func TestEditsOfOneMillisecondThatOneNodeHasAppliedCanBeMerged(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	r := Resolver{Host: host}
	loaded, err := r.Load(t.Context(), examples.Newest(), r.Defaults())
	require.NoError(t, err)
	var versions []engine.Sibling
	for i, value := range []string{"first", "second", "third"} {
		versions = append(versions, engine.Sibling{Value: []byte(value), Stamp: clock.Timestamp(2000+i) << 16, EditTime: enginetest.InstantOf(1000)})
	}
	require.Equal(t, uint64(1000<<16), inputOf("k", versions).Versions[0].Time)
	v, err := loaded.Judge(t.Context(), "k", versions, nil)
	require.NoError(t, err)
	require.Equal(t, "third", string(v.Value))
}
