package engine

import "github.com/kvnode/kvnode/engine/replica"

const (
	// expireKeys is how many keys that have ended a tick deletes, besides as many as have come while
	// some were left: so it keeps up with their writers, and takes little from others.
	expireKeys = 128
	// maxExpireKeys bounds both together, so that heartbeats go on.
	maxExpireKeys = 8192
)

// sweeper deletes keys that have ended. Readers do not see them before that either.
type sweeper struct {
	*env

	members  *membership
	outgoing *outgoing

	// sweeps counts them, so that each partition is the first now and then.
	sweeps int
	// carryOver is how many keys have come while others were left, and were not made up for.
	carryOver int
}

// sweep deletes some. Of replicated tables one member does that; no harm is done where several do.
func (s *sweeper) sweep() {
	parts := s.expiring()
	if len(parts) == 0 || !s.members.mayBeHome() || s.outgoing.isWindowFull() {
		return
	}
	now, agreed := s.store.clusterClock.agreed(s.published.Load(), s.now, s.wall)
	if !agreed {
		return
	}
	s.sweeps++
	budget := min(expireKeys+s.carryOver, maxExpireKeys)
	s.carryOver -= budget - expireKeys
	for i := 0; i < len(parts) && budget > 0; i++ {
		at := parts[(s.sweeps+i)%len(parts)]
		budget -= s.expire(at.t, at.p, now, budget)
	}
	if budget > 0 {
		s.carryOver = 0 // none is left
	} else {
		s.noteActivity()
	}
}

type tablePart struct {
	t *table
	p *partition
}

// expiring lists the partitions with keys that end and are this node's to delete.
func (s *sweeper) expiring() (parts []tablePart) {
	for _, t := range s.store.sortedTables() {
		for _, p := range t.parts {
			if p.expires.Load() && s.members.homeOf(t, "") == s.cfg.Actor {
				parts = append(parts, tablePart{t, p})
				p.update(func(r *replica.Replica) { s.carryOver += r.TakeFreshEndings() })
			}
		}
	}
	return parts
}

// expire deletes up to limit keys of a partition, and returns how many.
func (s *sweeper) expire(t *table, p *partition, now replica.Instant, limit int) int {
	var keys []string
	p.update(func(r *replica.Replica) {
		if keys = r.Expire(now, limit); t.options.Local {
			dropReplicationState(r)
		}
	})
	if len(keys) > 0 && !t.options.Local {
		s.store.markToSend(p)
	}
	s.outgoing.changed(p, keys)
	return len(keys)
}
