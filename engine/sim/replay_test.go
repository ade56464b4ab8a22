package sim_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
)

func TestMemorySeedReplays(t *testing.T) {
	checkReplay(t, func(seed uint64) sim.Options { return sim.Options{Seed: seed} })
}

// The histories are shorter than usual, since disks make them slow.
func TestDiskSeedReplays(t *testing.T) {
	checkReplay(t, func(seed uint64) sim.Options { return sim.Options{Seed: seed, Discs: true, Length: 8 * time.Second} })
}

func TestEditSeedReplays(t *testing.T) { checkReplay(t, editOptions) }

func TestDeviceSeedReplays(t *testing.T) {
	checkReplay(t, func(seed uint64) sim.Options { return sim.Options{Seed: seed, Devices: true, Length: 6 * time.Second} })
}

// checkReplay compares the traces, and the reports with their hash of all frames and disk writes.
func checkReplay(t *testing.T, options func(seed uint64) sim.Options) {
	t.Helper()
	t.Parallel()
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		o := options(seed)
		o.Trace = trace
		report, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		_, _ = fmt.Fprintf(trace, "%+v", report)
	})
}
