package follower_test

// Histories that end with the permanent loss of most cores, and with what an operator does about it.

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
)

// disaster has what happens to each core, and the operator's remedy. Both run with world.mu held.
type disaster struct {
	strike, remedy func(c *core, isSurvivor bool)
}

func TestReplicaFollowsAnOperatorsDecisionAndIsNotReadyBefore(t *testing.T) {
	restored := func(ago time.Duration) feed.Lineage {
		return feed.Lineage{Origins: []uint64{2}, RestoredAt: uint64(time.Now().Add(-ago).UnixMilli())}
	}
	for name, d := range map[string]*disaster{
		"the lost cores are forgotten": {
			strike: func(c *core, isSurvivor bool) { c.isLost = !isSurvivor },
			remedy: func(c *core, _ bool) { c.isForgotten = c.isLost },
		},
		"they are replaced": {
			strike: func(c *core, isSurvivor bool) { c.isLost = !isSurvivor },
			remedy: func(c *core, isSurvivor bool) {
				if !isSurvivor {
					c.member, c.isLost = "new-"+c.name, false
				}
			},
		},
		"a backup is restored onto new machines": {
			strike: func(c *core, _ bool) { c.member, c.isEmpty = "new-"+c.name, true },
			remedy: func(c *core, _ bool) { c.lineage, c.isEmpty = restored(0), false },
		},
		"the addresses lead to a cluster that was restored last month": {
			strike: func(c *core, _ bool) { c.member, c.lineage = "staging-"+c.name, restored(30*24*time.Hour) },
			remedy: func(c *core, _ bool) { c.lineage = restored(0) },
		},
		"it is restored onto one core that has restarted empty": {
			strike: func(c *core, isSurvivor bool) { c.isLost, c.isEmpty = !isSurvivor, true },
			remedy: func(c *core, _ bool) { c.lineage, c.isEmpty, c.isForgotten = restored(0), false, c.isLost },
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range testsize.Pick[uint64](1, 20) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(3*seed, new(publisher.Metrics)) // these have splits, and so keep all their tables
					w.disaster = d
					require.NoError(t, w.play(t.Context()), "seed %d", w.seed)
				})
			}
		})
	}
}

// survive lets a disaster strike after a write that the replica can get only with a full copy.
func (w *world) survive(ctx context.Context, d *disaster) {
	w.mu.Lock()
	survivor := oneOf(w.random, w.cores...)
	w.writeLocked(w.writers[0], eventual)
	w.writeLocked(w.writers[0], strong)
	for _, c := range w.cores {
		c.applied = [2]int{w.latestLocked(eventual), w.latestLocked(strong)}
		d.strike(c, c == survivor)
		c.restartLocked()
	}
	w.mu.Unlock()

	wait(ctx, 30*time.Second)
	if _, err := w.replica.Snapshot().CheckReady(w.replica.Now()); err == nil {
		w.violate("the replica cannot follow, but is ready")
	}
	if copies := w.replica.Snapshot().Copies(); len(copies) != 2*numTables {
		w.violate("the replica has kept only %d copies", len(copies))
	}

	w.mu.Lock()
	for _, c := range w.cores {
		d.remedy(c, c == survivor)
		c.restartLocked()
	}
	w.mu.Unlock()
	w.checkEnd(ctx)
	if _, err := w.replica.Snapshot().CheckReady(w.replica.Now()); err != nil {
		w.violate("the replica follows, but: %v", err)
	}
}
