package engine

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The connection from b stalls, b crashes, and the frames arrive after a has taken b for down. A hello lies
// between b's two edits. Without the first, a could never merge the second.
func TestEditsOfACrashedMemberArriveWithoutAGapAfterAStall(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(3 * time.Second)
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, "sum", []byte("sum"), kv.Limits{})
		return err
	})
	f.run(time.Second)
	f.create("a", "t", kv.TableOptions{Handler: "sum", Merge: kv.MergeThreeWay})
	f.run(time.Second)
	f.put("a", "t", "k", "10")
	f.run(5 * time.Second)

	var stalled []Input
	f.deliver = func(from, _ string, e Transmit) bool {
		if from == "b" {
			stalled = append(stalled, Arrived{From: f.core("b").shared.cfg.Actor.String(), Payload: slices.Clone(e.Payload)})
		}
		return from != "b"
	}
	for _, write := range [][2]string{{"b", "11"}, {"b", "12"}, {"a", "110"}, {"a", "210"}} {
		if write[0] == "a" {
			f.kill("b")
		}
		f.put(write[0], "t", "k", write[1])
		f.run(600 * time.Millisecond)
	}
	require.Empty(t, f.core("a").members.sorted)
	first := slices.IndexFunc(stalled, func(in Input) bool { return frameKind(in.(Arrived).Payload[1]) == frameMutations })
	f.nodes["a"].in = append(f.nodes["a"].in, stalled[first:]...)
	f.run(3 * time.Second)

	require.ElementsMatch(t, []string{"12", "210"}, strings.Fields(f.values("a", "t", "k")))
	table, err := f.core("a").shared.store.table("t")
	require.NoError(t, err)
	table.partition("k").view(func(r *replica.Replica) { _, err = r.PlanMerge("k", r.Get("k")) })
	require.NoError(t, err)
}

func TestFramesThatNoHelloFollowsAreBoundedAndDropped(t *testing.T) {
	s := newSolo(t)
	c := s.core()
	frame := c.shared.codec.frame(frameMutations, mutationsFrame{Groups: []mutationGroup{{Delta: make([]byte, windowBytes/4)}}})
	s.step(s.arrived(peerActor(9), frameMutations, mutationsFrame{}))
	for range 8 {
		s.step(Arrived{From: peerActor(9).String(), Payload: frame})
	}
	require.Len(t, c.early.frames, 5)
	s.run(2 * c.shared.cfg.SuspectAfter)
	require.Len(t, c.early.frames, 4, "on a slow link, the hello waits behind large frames")
	s.run(maxPresumedTime)
	require.Zero(t, c.early)
}
