package plugins_test

import (
	"bytes"
	"context"
	"flag"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest/hostile"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// The numbers of mutants, of all small modules together and of all large ones.
//
//nolint:gochecknoglobals // flags
var (
	mutants      = flag.Int("mutants", testsize.Pick(300, 4_000), "damaged copies of modules of up to 32 KiB")
	largeMutants = flag.Int("large-mutants", testsize.Pick(6, 24), "damaged copies of modules above 32 KiB")
)

// peakBytes is what loading one hostile module and running it may add to the memory of the process.
const peakBytes = 384 << 20

// Bounds on what all the modules together may leave behind: in the heap, in resident memory, and in
// address space outside the Go runtime. Each instance reserves 16 MiB of address space, and there
// are over a hundred instances.
const (
	leftBytes     = 16 << 20
	leftResident  = 64 << 20
	leftAddresses = 128 << 20
)

func TestHostileModulesAreRefusedOrSurvivedInBoundedMemory(t *testing.T) {
	testsize.SkipUnderRace(t)
	h := newHost(t, plugins.Config{})
	before := currentFootprint(t)
	slowToCompile := testsize.Pick([]string{
		"131,000 functions", "6,500 branches", "sixteen sums of 349,000 terms", "250 calls among 4,000 globals",
		"9,999 blocks in each other", "a million elements behind a table",
	}, nil)
	for _, m := range hostile.Modules() {
		if slices.Contains(slowToCompile, m.Name) {
			continue // only at full size
		}
		t.Run(m.Name, func(t *testing.T) {
			resetPeak(t)
			from, began := status(t, "VmHWM"), time.Now()
			got := outcomeOf(t, h, m.Code)
			grown := status(t, "VmHWM") - from
			t.Logf("%s: %d bytes, at most %d MiB more, %v", got, len(m.Code), grown>>20, time.Since(began).Round(time.Millisecond))
			require.Equal(t, m.Want, got)
			require.Less(t, grown, peakBytes)
		})
	}
	after := currentFootprint(t)
	t.Logf("left: %d KiB in the heap, %d KiB resident, %d KiB of addresses",
		(after.heap-before.heap)>>10, (after.resident-before.resident)>>10, (after.addresses-before.addresses)>>10)
	require.Less(t, after.heap-before.heap, leftBytes)
	require.Less(t, after.resident-before.resident, leftResident)
	require.Less(t, after.addresses-before.addresses, leftAddresses)
}

// footprint is the process's live heap, resident memory, and address space outside the Go runtime,
// in bytes. The last two are constant where the kernel does not report them.
type footprint struct{ heap, resident, addresses int }

func currentFootprint(t *testing.T) footprint {
	t.Helper()
	runtime.GC()         // runs finalizers, which unmap code
	debug.FreeOSMemory() // collects again
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return footprint{heap: int(m.HeapAlloc), resident: status(t, "VmRSS"), addresses: status(t, "VmSize") - int(m.Sys)}
}

// outcomeOf loads a module with the default limits, runs it a few times, and checks that the
// results agree.
func outcomeOf(t *testing.T, h *plugins.Host, module []byte) hostile.Outcome {
	t.Helper()
	m, err := h.Load(t.Context(), module, plugins.Limits{})
	if err != nil {
		require.ErrorIs(t, err, plugins.ErrModule)
		require.NotErrorIs(t, err, plugins.ErrHost)
		return hostile.Refused
	}
	defer func() { require.NoError(t, m.Close(context.WithoutCancel(t.Context()))) }()
	in := conflict("key", "a", "b")
	v, err := m.Resolve(t.Context(), in)
	for range 2 {
		again, againErr := m.Resolve(t.Context(), in)
		require.Equal(t, v, again)
		require.Equal(t, err, againErr)
	}
	survivesCalls(t, m)
	if err == nil {
		return hostile.Resolved
	}
	var trap *plugins.Trap
	require.ErrorAs(t, err, &trap)
	return hostile.Trapped
}

// resetPeak resets the peak of resident memory, where the kernel supports that.
func resetPeak(t *testing.T) {
	t.Helper()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		t.Logf("peaks of memory are not measured: %v", err)
	}
}

// status returns a memory figure of the process in bytes, or 0 if the kernel does not report it.
func status(t *testing.T, field string) int {
	t.Helper()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := bytes.Cut(text, []byte(field+":"))
	fields := bytes.Fields(rest)
	require.NotEmpty(t, fields)
	n, err := strconv.Atoi(string(fields[0]))
	require.NoError(t, err)
	return n << 10
}

func TestAPanicOverAModuleIsAnErrorAboutIt(t *testing.T) {
	err := plugins.Guard(func() error { panic("index out of range") })
	require.ErrorIs(t, err, plugins.ErrModule)
	require.ErrorContains(t, err, "the test panicked: index out of range")
	require.NoError(t, plugins.Guard(func() error { return nil }))
}

func TestEveryImportIsCalledWithPointersThatLeadNowhere(t *testing.T) {
	h := newHost(t, plugins.Config{})
	importers := hostile.Importers(plugins.Imports())
	require.Greater(t, len(importers), 30)
	for name, module := range importers {
		require.NotEqual(t, hostile.Refused, outcomeOf(t, h, module), name)
	}
}

func TestDamagedCopiesOfModulesAreRefusedOrSurvived(t *testing.T) {
	testsize.SkipUnderRace(t)
	h := newHost(t, plugins.Config{})
	modules := committed(t, func(n int) bool { return n <= small })
	outcomes, seed := map[loadResult]int{}, uint64(0)
	// About one copy in 300 traps, depending on the modules, so further copies are tried until enough have.
	// At the default size they are too few to require a share.
	enoughTraps := testsize.Pick(0, *mutants/250)
	for round := 0; round < 10 && outcomes[trapped] <= enoughTraps; round++ {
		for _, path := range slices.Sorted(maps.Keys(modules)) {
			seed++
			for m := range hostile.Mutants(modules[path], seed, *mutants/len(modules)+1) {
				outcomes[survives(t, h, m)]++
			}
		}
	}
	t.Logf("of %d modules: refused %d, resolved %d, trapped %d", len(modules), outcomes[refused], outcomes[resolved], outcomes[trapped])
	require.GreaterOrEqual(t, outcomes[refused]+outcomes[resolved]+outcomes[trapped], *mutants)
	require.Greater(t, outcomes[resolved], *mutants/50)
	require.Greater(t, outcomes[trapped], enoughTraps)
}

func TestDamagedCopiesOfLargeModulesAreRefusedOrSurvived(t *testing.T) {
	testsize.SkipUnderRace(t)
	compiler := newHost(t, plugins.Config{})
	modules := committed(t, func(n int) bool { return n > small })
	modules["go cart"] = examples.Cart()
	outcomes, seed := map[hostile.Outcome]int{}, uint64(0)
	// Most copies are refused, so at the default size all of a round may be, depending on the modules.
	for round := 0; round < 5 && outcomes[hostile.Resolved] == 0; round++ {
		for _, name := range slices.Sorted(maps.Keys(modules)) {
			seed++
			h := compiler
			if name == testsize.Pick("go cart", "") {
				h = newHostForLargeModules(t)
			}
			for m := range hostile.Mutants(modules[name], seed, *largeMutants/len(modules)+1) {
				outcomes[outcomeOf(t, h, m)]++
			}
		}
	}
	t.Logf("of %d modules: %v", len(modules), outcomes)
	require.Greater(t, len(modules), 2)
	require.Positive(t, outcomes[hostile.Refused])
	require.Positive(t, outcomes[hostile.Resolved])
}
