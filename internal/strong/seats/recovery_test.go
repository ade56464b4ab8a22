package seats_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestRecoveryUsesTheLatestLogAndNeedsALostMajority(t *testing.T) {
	t.Parallel()
	config := shard.Configuration{Voters: []uint64{1, 2, 3}}
	for i, name := range []string{"a", "b", "c", "learner"} {
		id := uint64(i + 1)
		config.Members = append(config.Members, shard.Member{ID: id, Node: name, Disc: id})
	}
	at := func(name string, disk, term, index uint64) seats.Copy {
		node := seats.Node{Node: name, Disc: disk}
		return seats.Copy{Node: node, Reach: shard.LogPosition{Term: term, Index: index}, Version: shard.Version(index)}
	}
	plan := func(copies ...seats.Copy) (kv.Recovery, error) {
		return seats.PlanRecovery([]shard.Configuration{config}, copies)
	}

	_, err := plan(at("a", 1, 2, 9), at("b", 2, 2, 9))
	require.ErrorIs(t, err, strong.ErrHasMajority)

	learner := at("learner", 4, 3, 7)
	got, err := plan(at("a", 1, 2, 9), at("b", 99, 2, 5), learner)
	require.NoError(t, err)
	require.Equal(t, kv.Recovery{Lost: []string{"b", "c"}, Node: "learner", Version: 7}, got)
	require.NoError(t, seats.CheckLost(got, []string{"c", "b", "c"}))
	require.ErrorContains(t, seats.CheckLost(got, []string{"c"}), "unreachable voters are b, c")
	require.ErrorIs(t, seats.CheckLost(got, []string{"a", "b", "c"}), kv.ErrUnsupported)

	learner.IsVolatile = true
	_, err = plan(at("a", 1, 2, 9), learner)
	require.ErrorContains(t, err, "learner has the most advanced copy, and no --data")
	got, err = plan(learner, at("a", 1, 3, 7))
	require.NoError(t, err)
	require.Equal(t, "a", got.Node)

	config.Outgoing, config.Voters = config.Voters, []uint64{1}
	got, err = plan(at("a", 1, 2, 9))
	require.NoError(t, err, "a joint change needs both majorities")
	require.Equal(t, []string{"b", "c"}, got.Lost)
}
