package member

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/strong/shard"
)

func TestNewDiscsBecomeLearnersAndTakeNoVotersSeat(t *testing.T) {
	t.Parallel()
	at := func(node string, disc uint64) shard.Address { return shard.Address{Node: node, Disc: disc} }
	voter := shard.Seat{Address: at("a", 1), Votes: true}
	s := shard.Status{Group: shard.Group{Origin: 7}, Roster: shard.Roster{Members: []shard.Member{{Seat: voter}, {Seat: shard.Seat{Address: at("b", 2)}}}}}
	_, isNew := withLearners(s, []hello{{at("b", 2), 7}, {at("stranger", 3), 8}})
	require.False(t, isNew)
	seats, isNew := withLearners(s, []hello{{at("a", 4), 0}, {at("b", 5), 0}})
	require.True(t, isNew)
	require.Equal(t, []shard.Seat{voter, {Address: at("a", 4)}, {Address: at("b", 5)}}, seats)
	require.Equal(t, []string{"a (an earlier disc)"}, votersOf([]shard.Member{{Seat: seats[0]}, {Seat: seats[1]}}))
}

func TestNodeOfOtherGroupsRaisesOneAlarm(t *testing.T) {
	t.Parallel()
	var alarms []error
	n := newNetwork(func(err error) { alarms = append(alarms, err) })
	n.announce(hello{shard.Address{Node: "a", Disc: 1}, 7})
	n.hear("1", 0, []byte("\x01\x01b\x02\x07"))
	n.hear("2", 0, []byte("\x01\x01c\x03\x08"))
	n.hear("3", 0, []byte("\x01\x01c\x03\x08"))
	n.hear("4", 0, []byte("\x02\x01d\x04\x09"))
	require.Len(t, alarms, 1)
	require.ErrorContains(t, alarms[0], "node c ")
	require.Equal(t, map[string]string{"1": "b", "3": "c"}, n.names)
}
