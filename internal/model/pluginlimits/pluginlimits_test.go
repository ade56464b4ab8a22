package pluginlimits_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
)

func TestTheSectionKeepsItsFormat(t *testing.T) {
	sample, err := os.ReadFile("testdata/declared.wasm")
	require.NoError(t, err)
	d := pluginlimits.Declared{MaxValueBytes: 100_000, Limits: pluginlimits.Limits{Fuel: 50_000_000, FuelPerByte: 3000}}
	require.Equal(t, d, pluginlimits.Of(sample))
	require.Equal(t, sample, d.Embed(pluginlimits.Declared{MaxValueBytes: 5000}.Embed(sample)))
	for n := range sample {
		require.Zero(t, pluginlimits.Of(sample[:n]))
	}
}

func TestOnlyAManifestWithASettingDeclaresALargestValue(t *testing.T) {
	read := func(text string) (int, error) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "kvnode.json"), []byte(text), 0o600))
		m, err := pluginlimits.ReadManifest(dir)
		return m.Declared().MaxValueBytes, err
	}
	for text, want := range map[string]int{`{"name":"a"}`: 0, `{"limits":{"fuel":5}}`: 0, `{"max_value_bytes":2000}`: 2000} {
		got, err := read(text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
	for text, want := range map[string]string{
		`{"max_value_bytes":0}`: "use 1000 to", `{"max_value_bytes":"100kB"}`: "max_value_bytes", `{"limits":{"fule":1}}`: "fule",
	} {
		_, err := read(text)
		require.ErrorContains(t, err, want)
	}
}

func TestRaisedLimitsHaveHeadroomAndAreStable(t *testing.T) {
	defaults := kv.Limits{Fuel: 1000, FuelPerByte: 10, MemoryBytes: 5000, MemoryPerByte: 4}
	calls := []pluginlimits.Call{{InputBytes: 10_000, Fuel: 617_000, MemoryBytes: 100}, {InputBytes: 100, Fuel: 4321}}
	raised := pluginlimits.Limits{}.RaisedFor(calls, defaults)
	require.Equal(t, pluginlimits.Limits{Fuel: 8700, FuelPerByte: 130, MemoryBytes: 5000, MemoryPerByte: 4}, raised)
	require.Equal(t, raised, raised.RaisedFor(calls, defaults))
}

func TestAPeakIsForgottenAfterADay(t *testing.T) {
	now := time.Unix(0, 0)
	p := pluginlimits.Peaks{Now: func() time.Time { return now }}
	p.Note("memory", 79, 100)
	p.Note("fuel", 95, 100)
	p.Note("fuel", 80, 100)
	require.Equal(t, []kv.NearLimit{{Limit: "fuel", Percent: 95}}, p.Recent())
	for range 2 {
		now = now.Add(13 * time.Hour)
		p.Note("fuel", 80, 100)
	}
	require.Equal(t, []kv.NearLimit{{Limit: "fuel", Percent: 80}}, p.Recent())
	now = now.Add(24 * time.Hour)
	require.Empty(t, p.Recent())
}
