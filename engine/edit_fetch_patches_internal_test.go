package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestAnswerWhosePatchLacksItsSourceIsAskedForAgainWhole(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	f.run(time.Second)
	a, b := f.core("a"), f.core("b")
	table, err := a.shared.store.table("t")
	require.NoError(t, err)
	lastSent := func() frameKind { return frameKind(a.out[len(a.out)-1].(Transmit).Payload[1]) }
	fetch := newHistoryFetch(table, "k", wantedBase{})
	fetch.apply(a)
	require.Equal(t, frameAskPatches, lastSent())

	question := askHistoryFrame{ID: fetch.id, Number: fetch.number, Key: []byte("k"), Clock: new(clock.Clock).AppendBinary(nil)}
	answer, _, err := b.conflicts.answerHistory(question, (*replica.Replica).PackHistory)
	require.NoError(t, err)
	answer.Base, answer.HasBase = []byte("a patch"), true
	unknown := []clock.Dot{{Actor: b.shared.cfg.Actor, Counter: 99}}
	require.NoError(t, a.conflicts.onPatches(b.shared.cfg.Actor, patchesFrame{History: answer, BaseSource: unknown}))
	require.Nil(t, fetch.base.Load())
	require.Len(t, fetch.left, 1)
	require.Equal(t, frameAskHistory, lastSent())
}
