package plugins_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/plugins"
)

// framed returns a conflict whose frame has exactly this size, a multiple of 8. key has one byte.
func framed(key string, size int) plugins.Input {
	const overhead = 64 + 2*32 + 8
	return conflict(key, strings.Repeat("a", size-overhead), "")
}

// memoryOf returns the memory size that the module "greedy" answered with.
func memoryOf(answer []byte) int { return int(binary.LittleEndian.Uint32(answer)) << 16 }

func TestFuelGrowsWithTheFrame(t *testing.T) {
	for _, perByte := range []int{0, 3} {
		m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{Fuel: 1000, FuelPerByte: uint64(perByte)})
		for _, size := range []int{200, 100_000} {
			limit := 1000 + perByte*size
			want := plugins.Trap{Reason: fmt.Sprintf("out of fuel: more than %d units", limit), Fuel: uint64(limit)}
			require.Equal(t, want, *trap(t, m, framed("l", size)))
		}
	}
}

func TestFuelHasAnUpperBound(t *testing.T) {
	highest := plugins.Limits{Fuel: 10_000_000_000, FuelPerByte: 10_000_000_000}
	require.NoError(t, highest.Validate())
	for _, size := range []uint64{64, 1 << 30, 1 << 63} {
		require.Equal(t, uint64(20_000_000_000), highest.FuelFor(size))
	}
	require.Equal(t, uint64(20_064_000), plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte}.FuelFor(64))
	require.ErrorContains(t, plugins.Limits{FuelPerByte: 1 << 60}.Validate(), "--fuel-per-byte")
	require.ErrorContains(t, plugins.Limits{MemoryPerByte: 1 << 60}.Validate(), "--memory-per-byte")
}

func TestTheMemoryLimitDependsOnlyOnTheFrame(t *testing.T) {
	for _, reset := range []plugins.Reset{plugins.ResetStrict, plugins.ResetNone} {
		m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryBytes: 1 << 20, MemoryPerByte: 64, Reset: reset})
		for _, size := range []int{64 << 10, 1 << 10, 2 << 20, 1 << 10, 200 << 10, 32 << 10, 8 << 10} {
			require.Equal(t, 1<<20+64*size, memoryOf(resolve(t, m, framed("g", size)).Value), "%s, %d", reset, size)
		}
		require.NoError(t, m.Doubt())
	}
}

func TestMemoryHasAnUpperBound(t *testing.T) {
	m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryPerByte: 1 << 30})
	require.Equal(t, 1<<30, memoryOf(resolve(t, m, framed("g", 200)).Value))
}

func TestAFrameThatDoesNotFitIsAnErrorAndNotATrap(t *testing.T) {
	in := framed("k", 3<<20) // its buffer has 4 MiB
	for perByte, want := range map[uint64]plugins.Kind{0: plugins.Failed, 1: plugins.Failed, 2: plugins.Set} {
		m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryBytes: 1 << 20, MemoryPerByte: perByte})
		require.Equal(t, want, resolve(t, m, in).Kind, "%d per byte", perByte)
	}
}

func TestFunctionsHaveNoLimitsPerByte(t *testing.T) {
	m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryBytes: 1 << 20, MemoryPerByte: 64})
	out, err := m.Call(t.Context(), functions.Query, functions.Input{Arg: make([]byte, 32<<10)})
	require.NoError(t, err)
	require.Equal(t, 1<<20, memoryOf(out.Reply))
}

func TestLargeCallsRunOneAtATimeAndDoNotDelaySmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A call with the key "w" runs until the test takes its line.
		lines := make(chan plugins.Line)
		h := newHost(t, plugins.Config{Workers: 1, LinesPerSecond: -1, Listen: func(l plugins.Line) { lines <- l }})
		var modules [2]*plugins.Module
		for i := range modules {
			var err error
			modules[i], err = h.Load(t.Context(), plugintest.Module(t, "greedy"), plugins.Limits{MemoryPerByte: 48})
			require.NoError(t, err)
		}
		const largestSmall = 1 << 20 // 16 MiB + 48 × 1 MiB = 64 MiB
		ended := make(chan error, 3)
		start := func(ctx context.Context, m *plugins.Module, key string) {
			go func() {
				_, err := m.Resolve(ctx, framed(key, largestSmall+2048))
				ended <- err
			}()
			synctest.Wait()
		}
		impatient, cancel := context.WithCancel(t.Context())
		start(t.Context(), modules[0], "w")
		start(t.Context(), modules[1], "k")
		start(impatient, modules[1], "k")
		for _, m := range modules {
			require.Equal(t, plugins.Set, resolve(t, m, framed("k", largestSmall)).Kind)
		}
		require.Empty(t, ended, "the other large calls wait")
		cancel()
		require.ErrorIs(t, <-ended, plugins.ErrHost)
		<-lines
		require.NoError(t, <-ended)
		require.NoError(t, <-ended)
	})
}

func TestACallThatTakesTooMuchToKeepLeavesNoInstanceBehind(t *testing.T) {
	m := load(t, plugintest.Module(t, "greedy"), plugins.Limits{MemoryPerByte: 48})
	require.Equal(t, 112<<20, memoryOf(resolve(t, m, framed("g", 2<<20)).Value))
	require.False(t, plugins.HasLargeInstance(m))
}

func TestCheckCountsTheFuelPerByteOfAMinimalConflict(t *testing.T) {
	h, module := newHost(t, plugins.Config{}), plugintest.Module(t, "greedy")
	_, err := h.Check(t.Context(), module, plugins.Limits{Fuel: 1})
	require.ErrorIs(t, err, plugins.ErrTightLimits)
	_, err = h.Check(t.Context(), module, plugins.Limits{Fuel: 1, FuelPerByte: 10})
	require.NoError(t, err)
}

// BenchmarkLargeCall measures what the host adds to a conflict of three values of 1 MiB.
func BenchmarkLargeCall(b *testing.B) {
	m := load(b, plugintest.Module(b, "greedy"), plugins.Limits{MemoryPerByte: plugins.DefaultMemoryPerByte})
	in := framed("k", 3<<20)
	for b.Loop() {
		resolve(b, m, in)
	}
}
