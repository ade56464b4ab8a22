package bus

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

func TestOnlyASmallNodeDropsPayloadsAndControlMessagesLast(t *testing.T) {
	limit := memlimit.New(memlimit.MinBytes)
	b := newBacklog(limit)
	routes := []*server.RouteInfo{
		{RemoteName: "busy", Pending: 3 * 8 << 20},
		{RemoteName: "slow", Pending: leastQueueBytes},
		{RemoteName: "slow", Pending: 1},
		{RemoteName: "stuck", Pending: 2 * leastQueueBytes},
		{RemoteName: "frozen", Pending: 3 << 20},
	}
	known := remotes{"frozen": {silence: frozenAfter}}
	require.False(t, b.update(routes, known))
	require.Equal(t, map[string]congestion{"busy": dropsNothing, "slow": dropsLarge, "stuck": dropsAll, "frozen": dropsAll}, *b.peers.Load())
	require.False(t, dropsLarge.drops(LaneControl, smallPayloadBytes))
	require.True(t, dropsLarge.drops(LaneBulk, 1))

	limit.Set(8 << 30)
	require.True(t, b.update(routes, known))
	require.Nil(t, b.peers.Load())
}

func TestIncompletePayloadOfAStoppedSenderIsFreed(t *testing.T) {
	a, frames, now := newAssembler(1, assembleBudget), Frames("a", 1, make([]byte, 3*fragmentSize)), time.Unix(1, 0)
	a.take(frames[0])
	a.expire(now, time.Minute)
	a.take(frames[1])
	a.expire(now.Add(time.Minute), time.Minute)
	require.Equal(t, 3*fragmentSize, a.bytes)
	a.expire(now.Add(2*time.Minute), time.Minute)
	require.Zero(t, a.bytes)
}
