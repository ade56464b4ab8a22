package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

func TestHorizonPassesAWriteOnceAllHaveItAndNothingConcurrentIsMissing(t *testing.T) {
	a, b := open(1), open(2)
	members := []clock.Actor{actor(2), actor(3)}
	reportAll := func(c clock.Clock) {
		for _, m := range members {
			a.Witness(m, c)
		}
	}
	reportAll(a.Clock())
	require.True(t, a.AdvanceHorizon(10, members))
	require.True(t, a.AdvanceHorizon(20, members), "reports from before the round do not count")
	reportAll(a.Clock())
	require.False(t, a.AdvanceHorizon(30, members))
	require.EqualValues(t, 10, a.Horizon())

	written := put(t, a, "k", "v").Versions
	put(t, b, "k", "concurrent")
	a.AdvanceHorizon(40, members)
	reportAll(clock.Clock{})
	a.AdvanceHorizon(50, members)
	require.False(t, a.AreStable(written), "the members lack the write")

	both := a.Clock()
	both.Join(b.Clock())
	a.Witness(actor(2), both)
	a.Witness(actor(3), a.Clock())
	a.AdvanceHorizon(60, members)
	require.False(t, a.AreStable(written), "a concurrent write is on its way")

	_, err := a.Receive(drain(t, b))
	require.NoError(t, err)
	a.AdvanceHorizon(70, members)
	require.True(t, a.AreStable(written))
	require.EqualValues(t, 10, a.Horizon(), "one member may lack the concurrent write")

	reportAll(both)
	require.False(t, a.AdvanceHorizon(80, members))
	require.EqualValues(t, 70, a.Horizon())
}
