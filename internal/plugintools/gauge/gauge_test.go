package gauge_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/internal/plugintools/gauge"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
)

// ticking returns a clock that advances by step at every reading.
func ticking(step time.Duration) func() time.Time {
	var ticks atomic.Int64
	return func() time.Time { return time.Unix(0, ticks.Add(1)*int64(step)) }
}

func TestMeasureCountsCallsByItsClock(t *testing.T) {
	f, err := gauge.Measure(t.Context(), examples.Newest(), gauge.Config{Time: time.Millisecond, Workers: 1, Now: ticking(10 * time.Microsecond)})
	require.NoError(t, err)
	require.Equal(t, uint64(99), f.Calls, "a look at the clock for each call, one before all, and one before the first")
	require.Equal(t, 1010*time.Microsecond, f.Elapsed)
	require.InDelta(t, 99/0.00101, f.PerSecond, 1)
	require.Equal(t, gauge.Latency{P50: 10_000, P90: 10_000, P99: 10_000, Max: 10_000}, f.Latency)
	require.Equal(t, 10*time.Microsecond, f.Cold)
	require.Equal(t, 10*time.Microsecond, f.Cached)
	require.Equal(t, gauge.Fuel{P50: 16, P99: 16, Max: 16, Limit: 20_000_000}, f.Fuel)
	require.Zero(t, f.Traps)
	require.Equal(t, []int{1, 1}, []int{f.Cases, f.Workers})
	require.Equal(t, uint64(128<<10), f.MemoryBytes)
	require.Equal(t, len(examples.Newest()), f.Size)
	require.Len(t, f.SHA256, 64)
}

func TestMeasureGoesRoundTheCases(t *testing.T) {
	var cases []fixture.Case
	for _, key := range []string{"k", "kk", "L"} { // keep twice, an endless loop
		cases = append(cases, fixture.Case{Key: []byte(key), Versions: []plugins.Version{{Time: 1}, {Time: 2}}})
	}
	c := gauge.Config{Cases: cases, Workers: 2, Time: time.Millisecond, Now: ticking(time.Microsecond), Limits: plugins.Limits{Fuel: 1000}}
	f, err := gauge.Measure(t.Context(), plugintest.Module(t, "verdicts"), c)
	require.NoError(t, err)
	require.Equal(t, []int{3, 2}, []int{f.Cases, f.Workers})
	require.InDelta(t, float64(f.Calls)/3, float64(f.Traps), 2)
	require.Equal(t, uint64(1000), f.Fuel.Limit)
	require.Less(t, f.Fuel.P50, uint64(500))
	require.Equal(t, uint64(1000), f.Fuel.Max)
}

func TestMeasureCallsEachCaseHoweverShortTheTimeIs(t *testing.T) {
	var cases []fixture.Case
	for _, key := range []string{"k", "kk", "L"} {
		cases = append(cases, fixture.Case{Key: []byte(key), Versions: []plugins.Version{{Time: 1}, {Time: 2}}})
	}
	c := gauge.Config{Cases: cases, Workers: 1, Time: 1, Now: ticking(time.Second), Limits: plugins.Limits{Fuel: 1000}}
	f, err := gauge.Measure(t.Context(), plugintest.Module(t, "verdicts"), c)
	require.NoError(t, err)
	require.Equal(t, uint64(3), f.Calls)
	require.Equal(t, uint64(1), f.Traps)
}

func TestMeasureEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	looks := 0
	now := func() time.Time {
		if looks++; looks == 100 {
			cancel()
		}
		return time.Unix(0, int64(looks))
	}
	_, err := gauge.Measure(ctx, examples.Newest(), gauge.Config{Workers: 1, Now: now})
	require.ErrorIs(t, err, context.Canceled)
}

func TestMeasureRefusesWhatMakesNoSense(t *testing.T) {
	_, err := gauge.Measure(t.Context(), examples.Newest(), gauge.Config{Time: -1})
	require.ErrorIs(t, err, gauge.ErrConfig)
	_, err = gauge.Measure(t.Context(), examples.Newest(), gauge.Config{Workers: -1})
	require.ErrorIs(t, err, gauge.ErrConfig)
	_, err = gauge.Measure(t.Context(), nil, gauge.Config{})
	require.ErrorIs(t, err, plugins.ErrModule)
	_, err = gauge.Measure(t.Context(), examples.Newest(), gauge.Config{Cases: []fixture.Case{{}}, Time: 1})
	require.ErrorIs(t, err, plugins.ErrInput)
}

func TestMeasureRepeatsTheCallsOfASequence(t *testing.T) {
	cases, err := fixture.Read(strings.NewReader(`{"keys": [{"key": "k", "value": "1"}],
		"calls": [{"command": "take 1"}, {"command": "take 1"}, {"query": "trap"}]}`))
	require.NoError(t, err)
	c := gauge.Config{Cases: cases, Time: time.Millisecond, Workers: 1, Now: ticking(10 * time.Microsecond)}
	f, err := gauge.Measure(t.Context(), plugintest.Module(t, "functions"), c)
	require.NoError(t, err)
	require.Equal(t, []int{0, 3}, []int{f.Cases, f.FunctionInputs})
	require.Equal(t, []uint64{99, 33, 33}, []uint64{f.Calls, f.Refusals, f.Traps})

	c.Cases = nil
	f, err = gauge.Measure(t.Context(), plugintest.Module(t, "functions"), c)
	require.NoError(t, err)
	require.Equal(t, []int{0, 2}, []int{f.Cases, f.FunctionInputs}, "without cases, each function is called")
}

func TestAThreeWayHandlerIsMeasuredOnTwoVersionsAtATime(t *testing.T) {
	declared := wasm.WithExport(examples.Newest(), abi.ExportThreeWay, wasm.ExportedFunc)
	cases := []fixture.Case{{Key: []byte("k"), New: true, Versions: []plugins.Version{{Time: 1}, {Time: 2}, {Time: 3}, {Time: 4}}}}
	for mode, calls := range map[kv.MergeMode]int{"": 3, kv.MergeSiblings: 1} {
		c := gauge.Config{Cases: cases, Merge: mode, Workers: 1, Time: time.Millisecond, Now: ticking(100 * time.Microsecond)}
		f, err := gauge.Measure(t.Context(), declared, c)
		require.NoError(t, err)
		require.Equal(t, calls, f.Cases, mode)
	}
}
