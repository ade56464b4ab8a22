package torturecmd

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/torture"
	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	strongsim "github.com/kvnode/kvnode/internal/strong/sim"
)

// contextFor is the context of a command with these flags.
func contextFor(t *testing.T, sh *commands, args ...string) *cli.Context {
	t.Helper()
	flags := flag.NewFlagSet("torture", flag.ContinueOnError)
	for _, f := range sh.tortureCommand().Flags {
		require.NoError(t, f.Apply(flags))
	}
	require.NoError(t, flags.Parse(args))
	return cli.NewContext(cli.NewApp(), flags, nil)
}

func captured() (sh *commands, out, errOut *bytes.Buffer) {
	out, errOut = new(bytes.Buffer), new(bytes.Buffer)
	return &commands{&shell.Shell{Stdout: out, Stderr: errOut}}, out, errOut
}

func TestViolationExitsWithOneAndPrintsTheReplayCommand(t *testing.T) {
	t.Parallel()
	sh, out, errOut := captured()
	c := contextFor(t, sh, "--nodes", "4", "--faults", "loss, crash")
	violation := violationJSON{Text: "x is lost", Replay: replayCommand(c, 12)}
	err := sh.showResult(c, runResult{Kind: "simulated", Violations: []violationJSON{violation}})
	require.ErrorIs(t, err, errViolation)
	require.Equal(t, 1, sh.Report(err))
	require.Regexp(t, `violations +1\n`, out.String())
	require.Contains(t, errOut.String(), "x is lost\n  replay: kvnode torture --nodes 4 --faults loss,crash --seed 12\n")
}

func TestLogsOfRealNodesAreKeptOnlyAfterAFailure(t *testing.T) {
	t.Parallel()
	for name, is := range map[string]struct {
		report torture.Report
		err    error
		kept   bool
	}{
		"clean":                         {report: torture.Report{Seed: 3}},
		"violation":                     {report: torture.Report{Seed: 3, Violations: []string{"x is lost"}}, kept: true},
		"failure":                       {err: torture.ErrCluster, kept: true},
		"violation before an interrupt": {report: torture.Report{Seed: 3, Violations: []string{"x is lost"}}, err: context.Canceled, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sh, out, errOut := captured()
			logs := t.TempDir()
			err := sh.showRealResult(contextFor(t, sh, "--minutes", "2.5"), is.report, logs, is.err)
			if !is.kept {
				require.NoError(t, err)
				require.NoDirExists(t, logs)
				return
			}
			require.Error(t, err)
			require.DirExists(t, logs)
			require.Contains(t, out.String(), logs)
			if is.err == nil {
				require.Contains(t, errOut.String(), "replay: kvnode torture --real --minutes 2.5 --seed 3\n")
			}
		})
	}
}

func TestSimulationStopsAtItsCountItsTimeOrEnoughViolations(t *testing.T) {
	t.Parallel()
	s := &simulation{o: sim.Options{Seed: 5}, count: 2}
	for _, seed := range []uint64{5, 6} {
		o, ok := s.begin()
		require.True(t, ok)
		require.Equal(t, seed, o.Seed)
	}
	_, ok := s.begin()
	require.False(t, ok)

	s = &simulation{duration: time.Minute, began: time.Now()}
	_, ok = s.begin()
	require.True(t, ok)
	s.began = s.began.Add(-time.Hour)
	_, ok = s.begin()
	require.False(t, ok)

	s = &simulation{count: 100, counts: sim.Counts{}}
	for range maxViolations {
		_, ok = s.begin()
		require.True(t, ok)
		s.end(sim.Report{}, &sim.Violation{})
	}
	_, ok = s.begin()
	require.False(t, ok)

	s = &simulation{count: 100, counts: sim.Counts{}}
	s.end(sim.Report{}, errors.New("nonsense"))
	_, ok = s.begin()
	require.False(t, ok)
	require.EqualError(t, s.err, "nonsense")
}

func TestTortureSimulatesStrongTables(t *testing.T) {
	t.Parallel()
	sh, out, _ := captured()
	c := contextFor(t, sh, "--consistency", "strong", "--seed", "3", "--faults", "loss,hung-disc")
	require.NoError(t, sh.torture(c))
	require.Regexp(t, `(?s)histories +1\n.*operations +4\d\d\n.*violations +0\n`, out.String())
	require.Equal(t, "kvnode torture --consistency strong --faults loss,hung-disc --seed 3", replayCommand(c, 3))

	for says, args := range map[string][]string{
		"need 3 or more":        {"strong", "--real", "--nodes", "2"},
		"power, lost-disk":      {"strong", "--real", "--faults", "trap"},
		"omit --storage":        {"strong", "--storage", "memory"},
		`unknown fault "flood"`: {"strong", "--faults", "flood"},
		"use strong":            {"strict"},
	} {
		require.ErrorContains(t, sh.torture(contextFor(t, sh, append([]string{"--consistency"}, args...)...)), says)
	}
}

func TestReportOfRealStrongTablesCountsFaultsOperationsAndTakeovers(t *testing.T) {
	t.Parallel()
	sh, out, errOut := captured()
	report := torture.Report{
		Seed: 3, Faults: map[torture.Fault]int{torture.LostDisk: 4}, AtLeader: map[torture.Fault]int{torture.LostDisk: 2},
		Operations: map[string]int{"transfers": 70}, Takeovers: torture.Takeovers{Count: 1, Longest: time.Minute},
	}
	c := contextFor(t, sh, "--real", "--consistency", "strong")
	require.NoError(t, sh.showRealResult(c, report, t.TempDir(), nil), "a slow takeover breaks no promise")
	require.Regexp(t, `lost-disk +4\nlost-disk, aimed at the leader +2\ntransfers +70\ntakeovers +1\ntakeovers, longest in ms +60000\n`, out.String())

	report.Violations = []string{"the sum has changed"}
	require.ErrorIs(t, sh.showRealResult(c, report, t.TempDir(), nil), errViolation)
	require.Contains(t, errOut.String(), "replay: kvnode torture --real --minutes 1 --consistency strong --seed 3\n")
}

func TestFaultsAndStorageAcceptBothSpellings(t *testing.T) {
	t.Parallel()
	sh, _, _ := captured()
	for _, names := range []string{"hung-disk,lost-disk,copied-disk,full-disk", "hung-disc,lost-disc,copied-disc,full-disk"} {
		faults, err := strongsim.ParseFaults(faultNames(contextFor(t, sh, "--faults", names)))
		require.NoError(t, err)
		require.Equal(t, []strongsim.Fault{"hung-disc", "lost-disc", "copied-disc", "full-disk"}, faults)
	}
	for _, spelling := range []string{"disk", "disc"} {
		faults, err := faultsOf(contextFor(t, sh, "--consistency", "strong", "--faults", "lost-"+spelling))
		require.NoError(t, err)
		require.Equal(t, []torture.Fault{torture.LostDisk}, faults)
		require.Equal(t, "kvnode torture --storage disk --seed 1", replayCommand(contextFor(t, sh, "--storage", spelling), 1))
	}
}

func TestReportCountsEditsAndReplaysTheirEditors(t *testing.T) {
	t.Parallel()
	sh, out, errOut := captured()
	c := contextFor(t, sh, "--real", "--merge", "siblings", "--editor", "node editor.mjs")
	report := torture.Report{Seed: 3, Edits: map[string]int{"acknowledged": 70, "unknown": 2}, Violations: []string{"an edit is lost"}}
	require.ErrorIs(t, sh.showRealResult(c, report, t.TempDir(), nil), errViolation)
	require.Regexp(t, `edits: acknowledged +70\nedits: unknown +2\n`, out.String())
	require.Contains(t, errOut.String(), `--merge siblings --editor "node editor.mjs" --seed 3`)

	for _, args := range [][]string{{"--editor", "true"}, {"--real", "--consistency", "strong", "--merge", "siblings"}} {
		require.ErrorContains(t, sh.torture(contextFor(t, sh, args...)), "use them with --real, and without --consistency")
	}
}

func TestTortureSimulatesSites(t *testing.T) {
	t.Parallel()
	sh, out, _ := captured()
	c := contextFor(t, sh, "--sites", "3", "--seed", "3", "--seeds", testsize.Pick("3", "10"))
	require.NoError(t, sh.torture(c))
	require.Contains(t, out.String(), "at remote")
	require.Equal(t, "kvnode torture --sites 3 --seed 3", replayCommand(c, 3))

	for says, args := range map[string][]string{
		"use 2 to 5":           {"1"},
		"no more than --nodes": {"3", "--nodes", "2"},
		"without --content":    {"2", "--real", "--replicas", "1"},
		"add --real":           {"2", "--consistency", "strong"},
		"add --storage disk":   {"2", "--real", "--faults", "cut-site,power"},
	} {
		require.ErrorContains(t, sh.torture(contextFor(t, sh, append([]string{"--sites"}, args...)...)), says)
	}
}
