package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/torture"
)

func TestTortureSimulatesConsistentTables(t *testing.T) {
	t.Parallel()
	sh, out, _ := captured()
	c := contextFor(t, sh, "--consistency", "strong", "--seed", "3", "--faults", "loss,hung-disc")
	require.NoError(t, sh.torture(c))
	require.Regexp(t, `(?s)histories +1\n.*operations +4\d\d\n.*violations +0\n`, out.String())
	require.Equal(t, "kvnode torture --consistency strong --faults loss,hung-disc --seed 3", replayCommand(c, 3))

	for says, args := range map[string][]string{
		"need 3 or more":        {"strong", "--real", "--nodes", "2"},
		"power, lost-disc":      {"strong", "--real", "--faults", "trap"},
		"leave out --storage":   {"strong", "--storage", "memory"},
		`unknown fault "flood"`: {"strong", "--faults", "flood"},
		"use strong":            {"strict"},
	} {
		require.ErrorContains(t, sh.torture(contextFor(t, sh, append([]string{"--consistency"}, args...)...)), says)
	}
}

func TestReportOfRealConsistentTablesCountsFaultsOperationsAndTakeovers(t *testing.T) {
	t.Parallel()
	sh, out, errOut := captured()
	report := torture.Report{
		Seed: 3, Faults: map[torture.Fault]int{torture.LostDisk: 4}, AtLeader: map[torture.Fault]int{torture.LostDisk: 2},
		Operations: map[string]int{"transfers": 70}, Takeovers: torture.Takeovers{Count: 1, Longest: time.Minute},
	}
	c := contextFor(t, sh, "--real", "--consistency", "strong")
	require.NoError(t, sh.showRealResult(c, report, t.TempDir(), nil), "a slow takeover breaks no promise")
	require.Regexp(t, `lost-disc +4\nlost-disc, aimed at the leader +2\ntransfers +70\ntakeovers +1\ntakeovers, longest in ms +60000\n`, out.String())

	report.Violations = []string{"the sum has changed"}
	require.ErrorIs(t, sh.showRealResult(c, report, t.TempDir(), nil), errViolation)
	require.Contains(t, errOut.String(), "replay: kvnode torture --real --minutes 1 --consistency strong --seed 3\n")
}
