package handlers

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// loadCounting loads a module that calls onRun in each run on the key "w".
func loadCounting(t *testing.T, l plugins.Limits, onRun func()) *plugins.Module {
	t.Helper()
	host, err := plugins.NewHost(plugins.Config{LinesPerSecond: -1, Listen: func(plugins.Line) { onRun() }})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	m, err := host.Load(t.Context(), plugintest.Module(t, "greedy"), l)
	require.NoError(t, err)
	return m
}

func largeInput() plugins.Input {
	return plugins.Input{Key: []byte("w"), Base: &plugins.Version{Value: []byte("base")}, Versions: []plugins.Version{
		{Value: bytes.Repeat([]byte("a"), minRecentBytes), Time: 1}, {Time: 5},
	}}
}

func TestOnlyTheSameInputToTheSameModuleSharesARun(t *testing.T) {
	runs, r := 0, NewRecentVerdicts(nil)
	m := loadCounting(t, plugins.Limits{}, func() { runs++ })
	runsOfTwoCalls := func(m *plugins.Module, in plugins.Input) int {
		runs = 0
		first, err := r.resolve(t.Context(), m, in)
		require.NoError(t, err)
		second, err := r.resolve(t.Context(), m, in)
		require.NoError(t, err)
		require.Equal(t, first, second)
		return runs
	}
	require.Equal(t, 1, runsOfTwoCalls(m, largeInput()))
	require.Equal(t, 0, runsOfTwoCalls(m, largeInput()))
	for name, change := range map[string]func(*plugins.Input){
		"key":   func(in *plugins.Input) { in.Key = []byte("w2") },
		"value": func(in *plugins.Input) { in.Versions[0].Value[minRecentBytes/2] = 'b' },
		"boundary": func(in *plugins.Input) {
			in.Versions[0].Value, in.Versions[1].Value = in.Versions[0].Value[1:], []byte("a")
		},
		"time":        func(in *plugins.Input) { in.Versions[0].Time++ },
		"origin":      func(in *plugins.Input) { in.Versions[0].Origin++ },
		"expiry":      func(in *plugins.Input) { in.Versions[0].Expires++ },
		"delete":      func(in *plugins.Input) { in.Versions[1].Deleted = true },
		"base":        func(in *plugins.Input) { in.Base.Time++ },
		"stamp":       func(in *plugins.Input) { in.Stamps = []abi.Stamp{{Time: 1}} },
		"later stamp": func(in *plugins.Input) { in.Stamps = []abi.Stamp{{Time: 2}} },
		"edit":        func(in *plugins.Input) { in.Stamps, in.Edit = []abi.Stamp{{Time: 2}}, 1 },
		"no base":     func(in *plugins.Input) { in.Base = nil },
		"new":         func(in *plugins.Input) { in.Base, in.New = nil, true },
	} {
		in := largeInput()
		change(&in)
		require.Equal(t, 1, runsOfTwoCalls(m, in), name)
	}
	require.Equal(t, 1, runsOfTwoCalls(loadCounting(t, plugins.Limits{}, func() { runs++ }), largeInput()), "another module")
	require.GreaterOrEqual(t, runsOfTwoCalls(loadCounting(t, plugins.Limits{Reset: plugins.ResetNone}, func() { runs++ }), largeInput()), 2)

	configured := largeInput()
	configured.Config = []byte("{}")
	v, err := r.resolve(t.Context(), m, configured)
	require.NoError(t, err)
	require.Equal(t, plugins.Failed, v.Kind, "the module accepts no configuration")
}

func TestConcurrentCallsShareARunButNotItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		var calls sync.WaitGroup
		proceed, r := make(chan struct{}), NewRecentVerdicts(nil)
		m := loadCounting(t, plugins.Limits{}, func() { runs.Add(1); <-proceed })
		errs := make([]error, 3)
		for i := range errs {
			calls.Go(func() { _, errs[i] = r.resolve(t.Context(), m, largeInput()) })
		}
		synctest.Wait()
		close(proceed)
		calls.Wait()
		require.Equal(t, make([]error, 3), errs)
		require.EqualValues(t, 1, runs.Load())

		endless, before := largeInput(), r.bytes.Load()
		endless.Key = []byte("l")
		_, err := r.resolve(t.Context(), m, endless)
		require.ErrorAs(t, err, new(*plugins.Trap))
		require.Equal(t, before, r.bytes.Load())
		require.Len(t, r.calls, 1)
	})
}

func TestRecentVerdictsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := memlimit.New(memlimit.MinBytes)
		m, r, in := loadCounting(t, plugins.Limits{}, func() {}), NewRecentVerdicts(limit), largeInput()
		for range 600 {
			in.Versions[1].Time++
			_, err := r.resolve(t.Context(), m, in)
			require.NoError(t, err)
		}
		require.InDelta(t, 4<<20-recentCallBytes, limit.Usage()[memlimit.Caches], recentCallBytes)
		<-time.After(recentLifetime + time.Second)
		synctest.Wait() // tells the race detector that the timer's function has ended
		require.Zero(t, limit.Usage()[memlimit.Caches])
		require.Empty(t, r.calls)
	})
}
