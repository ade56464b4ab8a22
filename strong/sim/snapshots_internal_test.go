package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

func TestNodeWhoseSnapshotIsAheadOfTheNewLeaderRecovers(t *testing.T) {
	t.Parallel()
	for elections := range 3 { // between the snapshots, so that the last has the same or a later term than the next leader would
		trio(t, func(s *stage) {
			a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
			copies := []*store.Memory{a.disc.Clone(), b.disc.Clone(), nil}
			for range elections {
				s.leader().paused = s.now + 2*time.Second
				s.sleep(3 * time.Second)
			}
			for range 5 {
				s.put(c, "hello", "lost")
			}
			s.sleep(3 * time.Second) // the state is written
			copies[2] = c.disc.Clone()
			s.net.isolate(c, 8*time.Second)
			clear(s.reigns)
			s.startFrom(copies)
			s.sleep(5 * time.Second)
			s.put(a, "after", "kept")
			s.sleep(3 * time.Second)

			require.Equal(t, "c", s.get(c, "hello"))
			s.put(c, "at c", "v")
			s.rest()
			s.leader().crash()
			survivor := s.nodes[0]
			if !survivor.isUp {
				survivor = c
			}
			require.Equal(t, "kept", s.get(survivor, "after"))
		})
	}
}

func TestPromiseToALostDiskGivesWayToAGroupThatExists(t *testing.T) {
	t.Parallel()
	unborn(t, make([]strong.Config, 3), func(s *stage) {
		a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
		c.crash()
		s.after(time.Second, a.crash)
		require.Error(t, s.bear("a", "b", "c"))
		require.ErrorContains(t, s.bear("b"), "promised to wait for a")
		a.swapDisc(store.NewMemory(), false)
		require.NoError(t, s.bear("a"))
		s.seats, s.epoch = []shard.Seat{{Address: s.address(a), Votes: true}}, a.status(strong.Data).Roster.Epoch
		s.reseat(t.Context(), append(s.seats, shard.Seat{Address: s.address(b)}))
		s.rest()
	})
}
