package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong/sim"
)

var (
	seedFirst = flag.Uint64("sim.first", 1, "first seed of TestHistories")
	seedCount = flag.Int("sim.histories", testsize.Pick(1, 10), "number of histories; one alone is traced with -v")
)

func TestHistories(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range *seedCount {
		o := sim.Options{Seed: *seedFirst + uint64(i)}
		if *seedCount == 1 && testing.Verbose() {
			o.Trace = os.Stdout
		}
		report, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		require.GreaterOrEqual(t, report.Counts[sim.CountOperations], sim.Operations)
		require.Positive(t, report.Counts["function calls"])
		for what, n := range report.Counts {
			counts[what] += n
		}
		counts["seconds"] += int(report.Virtual.Seconds())
	}
	t.Log(counts)
	require.Empty(t, sim.Rare(sim.AllFaults(), counts, *seedCount))
}

// TestDocumentHistories takes the same flags as TestHistories, and skips the other workloads.
func TestDocumentHistories(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range *seedCount {
		o := sim.Options{Seed: *seedFirst + uint64(i)}
		if *seedCount == 1 && testing.Verbose() {
			o.Trace = os.Stdout
		}
		report, err := sim.RunDocuments(t.Context(), o)
		require.NoError(t, err, "seed %d", o.Seed)
		require.Positive(t, report.Counts["documents: writes"])
		for what, n := range report.Counts {
			counts[what] += n
		}
		counts["seconds"] += int(report.Virtual.Seconds())
	}
	t.Log(counts)
	require.Empty(t, sim.Rare(nil, counts, *seedCount))
}

// TestShardHistories is like TestDocumentHistories. It continues after a violation, unless -failfast is set.
func TestShardHistories(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range *seedCount {
		o := sim.Options{Seed: *seedFirst + uint64(i)}
		if *seedCount == 1 && testing.Verbose() {
			o.Trace = os.Stdout
		}
		report, err := sim.RunShards(t.Context(), o)
		if err != nil {
			t.Errorf("seed %d after %v: %v", o.Seed, report.Virtual, err)
		}
		if t.Failed() && flag.Lookup("test.failfast").Value.String() == "true" {
			return
		}
		for what, n := range report.Counts {
			counts[what] += n
		}
		counts["seconds"] += int(report.Virtual.Seconds())
	}
	t.Log(counts)
	require.Empty(t, sim.Rare(sim.AllFaults(), counts, 0))
}

// TestRestoreHistories is like TestShardHistories.
func TestRestoreHistories(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range *seedCount {
		o := sim.Options{Seed: *seedFirst + uint64(i)}
		if *seedCount == 1 && testing.Verbose() {
			o.Trace = os.Stdout
		}
		report, err := sim.RunRestores(t.Context(), o)
		if err != nil {
			t.Errorf("seed %d after %v: %v", o.Seed, report.Virtual, err)
		}
		for what, n := range report.Counts {
			counts[what] += n
		}
	}
	t.Log(counts)
	require.Positive(t, counts["restores: whole reads"])
}

func TestOnlyTheFaultsThatAreAskedForHappen(t *testing.T) {
	t.Parallel()
	faults, err := sim.ParseFaults("crash, crash")
	require.NoError(t, err)
	report, err := sim.Run(t.Context(), sim.Options{Seed: 1, Nodes: 2, Faults: faults})
	require.NoError(t, err)
	for _, f := range sim.AllFaults() {
		require.Equal(t, f == sim.Crash, report.Counts[string(f)] > 0, f)
	}
	_, err = sim.ParseFaults("crash,flood")
	require.ErrorContains(t, err, `"flood": use loss,`)
}

func TestLongRunNamesTheFaultsThatWereRare(t *testing.T) {
	t.Parallel()
	faults, counts := []sim.Fault{sim.Cut, sim.Power}, map[string]int{"cut": 50, "power": 49}
	require.Equal(t, []sim.Fault{sim.Power}, sim.Rare(faults, counts, 1000))
	require.Empty(t, sim.Rare(faults, nil, 10))
	require.Contains(t, sim.Rare(nil, map[string]int{"documents: histories": 200}, 400), sim.Fault("documents: transform cancelled"))
}

func BenchmarkHistory(b *testing.B) {
	b.ReportAllocs()
	for seed := uint64(1); b.Loop(); seed++ {
		_, err := sim.Run(b.Context(), sim.Options{Seed: seed})
		require.NoError(b, err)
	}
}
