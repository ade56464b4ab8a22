package engine

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// pushBatch is a push whose writes have been applied or refused, and that waits for acknowledgements. Once
// it is posted, the step owns it until it calls done.
type pushBatch struct {
	answers []push.Answer
	// waiters has one for each answer that is push.Delivered, and nil for the others.
	waiters []*waiter
	done    func()
}

// apply implements Input.
func (b *pushBatch) apply(c *Core) {
	open := 1 // so that a waiter which is satisfied at once does not end the batch
	end := func() {
		if open--; open == 0 {
			b.done()
		}
	}
	for i, w := range b.waiters {
		if w == nil {
			continue
		}
		open++
		w.done = func(_ int, err error) {
			if err != nil {
				b.answers[i] = push.Answer{Outcome: push.Later, Message: err.Error()}
			} else if c.ackTracker.mustKeep(w) {
				b.answers[i].Reason = push.NoMajority
			}
			end()
		}
		await{w}.apply(c)
	}
	end()
}

// pushLevel returns the level that a device's write must reach. The device forgets the write afterwards, so
// one node is not enough while others are connected. It does not keep a write a second time, so that needs a quorum.
func pushLevel(t *table, checks push.Checks) kv.AckLevel {
	switch {
	case checks.IsResent && t.options.Ack != kv.AckRemote:
		return kv.AckQuorum
	case t.options.Ack == kv.AckLocal:
		return kv.AckAll
	}
	return t.options.Ack
}

// pushWaiter returns a waiter for the carrier of a write's receipt. Whoever has that has the write. It waits
// for the disks even if the table syncs lazily.
func (sh *sharedState) pushWaiter(t *table, w *push.Write, carrier clock.Dot, checks push.Checks) *waiter {
	out := newWaiter(t, []replica.Write{{Key: w.Key, Delete: w.IsDelete}}, []replica.Written{{Dot: carrier}}, pushLevel(t, checks), sh.cfg.AckTimeout)
	out.lazySync = false
	out.isPerSite = out.isPerSite && !checks.IsResent
	return out
}
