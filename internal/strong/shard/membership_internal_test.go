package shard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/store"
)

func TestRemovedReplicaTakesASnapshotOnlyUnderANewID(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, Rules{})
	snapshot := chunk{transfer: transferID{1, 1}, at: position{1, 1}, keys: table.Span(), number: 1, isLast: true}
	require.NoError(t, r.disk.Scan(stateRows, stateRows+prefixEnd, store.Ascending, func(key string, value []byte) bool {
		snapshot.rows = append(snapshot.rows, row{key, value})
		return true
	}))
	r.state.config.Members = r.state.config.Members[1:]
	r.pass(TickInterval)
	r.reopen(t)
	for _, id := range []uint64{1, 4} {
		require.Zero(t, r.stored(t, stateRows))
		r.Receive(Address{"b", 2}, &Message{Group: r.log.group, from: 2, to: id, kind: chunkMessage, chunk: &snapshot})
		r.settle()
		require.NoError(t, r.Err())
		require.Equal(t, id == 4, r.IsServing())
	}
}
