package sim_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var busyFlag = flag.Uint64("sim.busy", 30, "number of histories of each kind with early settlements")

func TestEarlySettlementsLoseNoEdit(t *testing.T) {
	testsize.SkipUnlessFull(t)
	for name, ordinary := range map[string]func(uint64) sim.Options{"edits": editOptions, "devices": quorumDeviceOptions} {
		options := func(seed uint64) sim.Options {
			o := ordinary(seed)
			o.SettleEarly()
			return o
		}
		t.Run(name, func(t *testing.T) {
			if seed := onlySeed(t); seed != 0 {
				o := options(seed)
				o.Trace = t.Output()
				_, err := sim.Run(t.Context(), o)
				require.NoError(t, err)
				return
			}
			counts, err := playAll(t.Context(), *firstFlag, *busyFlag, options)
			require.NoError(t, err, "replay with: KVNODE_FULL_TESTS=1 go test ./engine/sim -run TestEarlySettlements/%s -v -sim.seed N", name)
			t.Log(counts["early settlement"], "early settlements")
			require.GreaterOrEqual(t, counts["early settlement"], int(*busyFlag), "the histories hardly reach early settlements")
		})
	}
}
