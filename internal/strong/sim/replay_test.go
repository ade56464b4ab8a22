package sim_test

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/strong/sim"
)

// A history of sim.Run includes function calls, and for some seeds documents.
func TestStrongSeedReplays(t *testing.T) { checkReplay(t, sim.Run) }

func TestShardSeedReplays(t *testing.T) { checkReplay(t, sim.RunShards) }

// checkReplay compares the traces, and the reports with their hash of all frames.
func checkReplay(t *testing.T, run func(context.Context, sim.Options) (sim.Report, error)) {
	t.Helper()
	t.Parallel()
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		report, err := run(t.Context(), sim.Options{Seed: seed, Trace: trace})
		require.NoError(t, err, "seed %d", seed)
		_, _ = fmt.Fprintf(trace, "%+v", report)
	})
}
