package sim_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var spillsFlag = flag.Uint64("sim.spills", testsize.Pick[uint64](2, 40), "number of histories with all values out of memory")

func spillOptions(seed uint64) sim.Options {
	kinds := []sim.Options{{}, {Edits: true}, {Devices: true}, {Edits: true}, {Indexes: true}, {Restores: true}, {Updates: true}}
	o := kinds[seed%uint64(len(kinds))]
	o.Seed, o.Discs, o.Spills = seed, true, true
	return o
}

func TestGuaranteesApplyWithAllValuesOutOfMemory(t *testing.T) {
	if seed := onlySeed(t); seed != 0 {
		o := spillOptions(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, *spillsFlag, spillOptions)
	require.NoError(t, err, "replay with: go test ./engine/sim -run OutOfMemory -v -sim.seed N")
	require.Greater(t, counts["step with values out of memory"], 100*int(*spillsFlag))
}
