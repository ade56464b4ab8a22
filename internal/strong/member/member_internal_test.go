package member

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestNodeOfOtherGroupsRaisesOneAlarm(t *testing.T) {
	t.Parallel()
	var alarms []error
	n := newNetwork(func(err error) { alarms = append(alarms, err) })
	n.announce(hello{Node: "a", Disc: 1, origin: 7})
	of := func(name string, origin uint64) []byte {
		return codec.Encode((&hello{Node: name, Disc: 2, origin: origin}).code)
	}
	n.receiveHello("1", 0, of("b", 7))
	n.receiveHello("2", 0, of("c", 8))
	n.receiveHello("3", 0, of("c", 8))
	n.receiveHello("4", 0, append([]byte{helloFormat + 1}, of("d", 9)[1:]...))
	require.Len(t, alarms, 1)
	require.ErrorContains(t, alarms[0], "node c ")
	require.Equal(t, map[string]string{"1": "b", "3": "c"}, n.names)
	require.NotContains(t, n.present(), n.peers["c"].hello)
}

func TestGroupIsExtinctWhenAllNodesSayThatTheyHaveNoCopy(t *testing.T) {
	t.Parallel()
	s, g := &Slot{network: newNetwork(nil)}, backend.Group{Origin: 7}
	s.network.announce(hello{Node: "a", Disc: 1})
	hear := func(origin uint64, ago time.Duration) {
		s.network.peers["b"] = peer{Node: "b", origin: origin, heard: time.Now().Add(-ago)}
	}
	hear(7, -time.Hour)
	require.False(t, s.IsExtinct(g, []string{"a"}))
	hear(8, presenceTimeout)
	require.False(t, s.IsExtinct(g, []string{"a", "b"}))
	require.True(t, s.IsExtinct(g, []string{"a"}))
	hear(8, -time.Hour)
	require.True(t, s.IsExtinct(g, []string{"a", "b"}))
}

func TestWriterWaitsForTheCopiesThatAreConnectedAndForNoOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, own := newNetwork(func(error) {}), hello{Node: "a", Disc: 1, origin: 7}
		hear := func(name string, origin uint64, version shard.Version) {
			h := hello{Node: name, Disc: 2, origin: origin, version: version}
			n.receiveHello(name, 0, codec.Encode(h.code))
		}
		await := func(timeout time.Duration) (int, error) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return n.awaitCopies(ctx, 5)
		}
		n.announce(own)
		hear("late", 7, 4)
		hear("falls silent", 7, 4)
		hear("stranger", 8, 0)
		hear("without a copy", 0, 0)
		time.AfterFunc(presenceTimeout/4, func() { hear("late", 7, 5) })
		have, err := await(presenceTimeout / 2)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.ErrorContains(t, err, "falls silent")
		require.Equal(t, 2, have)

		time.AfterFunc(presenceTimeout/2, func() { n.announce(own) })
		have, err = await(presenceTimeout)
		require.NoError(t, err)
		require.Equal(t, 2, have)
		require.EqualValues(t, 5, n.own.wanted)
	})
}

func TestHealthNamesTheLeaderOrWhatIsWrong(t *testing.T) {
	t.Parallel()
	of := func(applied, leader uint64, err error) kv.ReplicaStatus {
		data := shard.Status{Applied: applied, Reign: shard.Leadership{Leader: leader}, Err: err}
		data.Roster.Members = []shard.Member{{ID: 1, Node: "a"}}
		return *healthOf(voters.View{Status: strong.Status{Shards: map[shard.ID]shard.Status{strong.Data: data}}})
	}
	require.Equal(t, kv.ReplicaStatus{Leader: "a"}, of(1, 1, nil))
	require.Contains(t, of(1, 0, nil).Problem, "knows no leader")
	require.Contains(t, of(0, 0, nil).Problem, "no copy")
	require.Equal(t, kv.ReplicaStatus{Problem: "they have stopped: full"}, of(1, 1, errors.New("full")))
}

func TestRecoveryRequestAppliesToOneGenerationOnly(t *testing.T) {
	t.Parallel()
	n, own := newNetwork(nil), hello{Node: "a", Disc: 1, origin: 7}
	n.announce(own)
	n.requestRecovery("a")
	n.announce(own)
	require.Equal(t, "a", n.all()[0].recoverer)
	own.logEnd.Generation++
	n.announce(own)
	require.Empty(t, n.all()[0].recoverer)
}
