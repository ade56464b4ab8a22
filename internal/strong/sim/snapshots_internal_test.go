package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

func TestNodeWhoseSnapshotIsAheadOfTheNewLeaderRecovers(t *testing.T) {
	t.Parallel()
	// Between the snapshots, so that the last one has at least the term that the next leader would
	// get.
	for elections := range 3 {
		trio(t, func(s *scenario) {
			a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
			copies := []*store.Memory{a.disk.Clone(), b.disk.Clone(), nil}
			for range elections {
				s.leader().paused = s.now + 2*time.Second
				s.sleep(3 * time.Second)
			}
			for range 5 {
				s.put(c, "hello", "lost")
			}
			s.sleep(3 * time.Second) // until the state is written
			copies[2] = c.disk.Clone()
			s.net.isolate(c, 8*time.Second)
			clear(s.ledTerms)
			s.startFrom(copies)
			s.sleep(5 * time.Second)
			s.put(a, "after", "kept")
			s.sleep(3 * time.Second)

			require.Equal(t, "c", s.get(c, "hello"))
			s.put(c, "at c", "v")
			s.converge()
			s.leader().crash()
			survivor := s.nodes[0]
			if !survivor.isUp {
				survivor = c
			}
			require.Equal(t, "kept", s.get(survivor, "after"))
		})
	}
}

func TestNodeWhoseSnapshotIsAheadForgetsTheTablesThatTheOthersLack(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
		for i := range 40 { // enough that a node follows the change log instead of reading all records
			require.NoError(t, s.at(0).CreateTable(ctx, fmt.Sprint("t", i), kv.TableOptions{}))
		}
		s.sleep(3 * time.Second) // until the state is written
		copies := []*store.Memory{a.disk.Clone(), b.disk.Clone(), nil}
		require.NoError(t, s.at(2).CreateTable(ctx, "lost", kv.TableOptions{}))
		require.Error(t, tables.New(metaOnly{c.process}).CreateTable(ctx, "unpublished", kv.TableOptions{}))
		s.sleep(3 * time.Second)
		copies[2] = c.disk.Clone()
		s.net.isolate(c, 20*time.Second)
		clear(s.ledTerms)
		s.startFrom(copies)
		s.sleep(5 * time.Second)

		atC := s.at(2)
		names, err := atC.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}))
		require.NoError(t, err)
		require.Contains(t, names, "lost")
		require.Error(t, atC.Tidy(ctx))
		for _, name := range []string{"new", "newer"} {
			require.NoError(t, s.at(0).CreateTable(ctx, name, kv.TableOptions{}))
		}
		want, err := s.at(0).Names(ctx)
		require.NoError(t, err)
		s.sleep(20 * time.Second)

		require.NoError(t, atC.Tidy(ctx))
		for _, at := range []*tables.Store{s.at(0), atC} {
			names, err = at.Names(ctx)
			require.NoError(t, err)
			require.Equal(t, want, names)
		}
	})
}

func TestPromiseToALostDiskYieldsToAnExistingGroup(t *testing.T) {
	t.Parallel()
	withNodes(t, make([]strong.Config, 3), func(s *scenario) {
		a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
		c.crash()
		s.after(time.Second, a.crash)
		require.Error(t, s.tryBootstrap("a", "b", "c"))
		require.ErrorContains(t, s.tryBootstrap("b"), "waiting for the bootstrap started by a")
		a.swapDisk(store.NewMemory(), false)
		require.NoError(t, s.tryBootstrap("a"))
		s.seats, s.epoch = []shard.Seat{{Address: s.address(a), Votes: true}}, a.status(strong.Data).Roster.Epoch
		s.reseat(t.Context(), append(s.seats, shard.Seat{Address: s.address(b)}))
		s.converge()
	})
}
