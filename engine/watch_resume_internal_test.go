package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestWatchDoesNotResumeFromANodeThatHasMissedARetirement(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(4 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	f.put("a", "t", "k", "v")
	f.run(time.Second)
	moveFromAToB := func() error {
		from, to := f.core("a").shared.store.tables["t"].log, f.core("b").shared.store.tables["t"].log
		reader := from.Follow()
		defer reader.Close()
		resumed, err := to.Resume(reader.Position())
		if err == nil {
			resumed.Close()
		}
		return err
	}
	require.NoError(t, moveFromAToB())

	rt := &f.core("a").retirement
	rt.deferred = append(rt.deferred, f.core("b").shared.cfg.Actor) // any actor will do
	rt.suspendResumption()
	require.Error(t, moveFromAToB())
}
