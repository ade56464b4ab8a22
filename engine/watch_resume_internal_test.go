package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// With another text, a watcher or a device that moves between the nodes of a rolling upgrade gets all conflicts again.
func TestHandlerIsHashedAsTheLastReleaseDoes(t *testing.T) {
	h := catalogue.Handler{TableEpoch: 1, Plugin: "sum", SHA256: "ab", Epoch: 2, Time: 3, Rewriter: 7}
	h.Limits = kv.Limits{MemoryBytes: 4, Fuel: 5, OutputBytes: 6, Reset: kv.ResetStrict}
	require.Equal(t, "{{} 1 sum ab 2 3 {4 5 6 strict} 7 false false}", handlerText(h))
	h.Merge, h.Config, h.Limits.FuelPerByte, h.Limits.MemoryPerByte = kv.MergeThreeWay, "rules", 8, 9
	require.Equal(t, "{{} {} 1 sum ab 2 3 {4 5 6 strict 8 9} 7 false false three-way rules false}", handlerText(h))
}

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
