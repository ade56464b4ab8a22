package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
)

func TestReadyWaitIsNotRoundedUpToATick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		a := enginetest.NewCluster(t, 1).Start("a", func(cfg *engine.Config) { cfg.ExpectPeers, cfg.ReadyWait = true, time.Millisecond })
		require.NoError(t, a.Engine.AwaitReady(t.Context()))
		require.Equal(t, time.Millisecond, time.Since(began))
	})
}
