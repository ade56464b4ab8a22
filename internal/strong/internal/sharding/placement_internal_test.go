package sharding

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestACopyTakesTheNewNameOfItsNodeOnceTheOldOneIsGone(t *testing.T) {
	t.Parallel()
	m := mapOf("abc", "abc")
	p := plannerAfter(0, m, kv.ShardPolicy{})
	p.disks[2].Node = "x"
	_, moves := p.nextMove()
	require.False(t, moves)

	m.nodes[2].Node = "x"
	next, _ := p.nextMove()
	require.Equal(t, "a, b, x", describeSeats(next.seats))
	require.Equal(t, shard.Seat{Node: "x", Disc: 'c', Votes: true}, next.seats[2])
}
