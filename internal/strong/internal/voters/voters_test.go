package voters_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// view returns a view with the voters a, b and c, whose nodes have the given disks. Disk 0 means
// that the node is down.
func view(leader uint64, disks ...uint64) voters.View {
	s := shard.Status{Reign: shard.Leadership{Leader: leader}, Roster: shard.Configuration{Voters: []uint64{1, 2, 3}}}
	var v voters.View
	for i, name := range []string{"a", "b", "c"} {
		id := uint64(i + 1)
		s.Roster.Members = append(s.Roster.Members, shard.Member{Node: name, Disc: id, Votes: true, ID: id})
		if disks[i] != 0 {
			v.Peers = append(v.Peers, voters.Peer{Node: name, Disc: disks[i], LastIndex: 10 * id})
		}
	}
	v.Status.Shards = map[shard.ID]shard.Status{strong.Data: s, strong.Meta: s}
	return v
}

func TestEachCauseOfNoQuorumHasItsOwnNextStep(t *testing.T) {
	t.Parallel()
	const orReconnect = ", or repair the network; if the majority is gone permanently, see docs/operations/recovery.md#recover-from-a-lost-majority"
	const need = "strong tables need 2 of the voters a, b, c; "
	for want, v := range map[string]voters.View{
		need + "b and c are down: start 1 of b and c" + orReconnect:                                     view(0, 1, 0, 0),
		need + "c is down; b has lost its data directory: start c" + orReconnect:                        view(0, 1, 9, 0),
		need + "b and c have lost their data directories: run 'kvnode cluster recover'":                 view(0, 1, 8, 9),
		"a majority of the voters is connected, but this node knows no leader of the strong tables yet": view(0, 1, 2, 0),
		"the leader of the strong tables, b, has not answered this node in time: try again":             view(2, 1, 2, 3),
	} {
		require.Contains(t, v.WhyNoQuorum(strong.Data), want)
	}
}

func TestSeatsShowWhoVotesLeadsLagsAndHasLostItsDisk(t *testing.T) {
	t.Parallel()
	s := shard.Status{Reign: shard.Leadership{Leader: 2}, Roster: shard.Configuration{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}}
	for i, name := range []string{"a", "b", "c", "a"} {
		id := uint64(i + 1)
		s.Roster.Members = append(s.Roster.Members, shard.Member{ID: id, Node: name, Disc: id, Votes: id < 4})
	}
	status := strong.Status{Shards: map[shard.ID]shard.Status{strong.Data: s}}
	require.True(t, voters.View{Status: status}.Voters().Changing, "the meta group has not followed")
	status.Shards[strong.Meta] = s
	v := voters.View{Status: status, Peers: []voters.Peer{{Address: s.Roster.Members[3].Address, Version: 2}, {Address: s.Roster.Members[1].Address, Version: 9}}}.Voters()
	require.Equal(t, kv.Voters{Seats: []kv.Seat{
		{Node: "a", Votes: true, Lost: true},
		{Node: "a", Connected: true, Lag: 7},
		{Node: "b", Votes: true, Leads: true, Connected: true},
		{Node: "c", Votes: true},
	}}, v)
	require.Equal(t, []string{"a (an earlier disk)", "b", "c"}, v.Names())
}

func TestCopyWhoseLogEndsTooSoonIsBehind(t *testing.T) {
	t.Parallel()
	v := view(2, 1, 2, 3)
	v.Due = 20
	for _, seat := range v.Voters().Seats {
		require.Equal(t, seat.Node == "a", seat.Behind, seat.Node)
	}
}
