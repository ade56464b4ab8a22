package nodesource_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/feed/nodesource"
)

func TestCatchUpRaisesNoAlarmForAMemberThatHasJustDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		c.Net().CutLink("b", "a")
		c.Crash("b")
		require.NoError(t, nodesource.Source{Engine: c.Node("a").Engine}.CatchUp(t.Context()))
		require.Zero(t, c.Count(engine.EventAlarm))
	})
}
