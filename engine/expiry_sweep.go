package engine

import "github.com/kvnode/kvnode/engine/replica"

const (
	// expireKeys is how many keys that have ended a tick deletes, besides as many as have come since
	// the last one: so it keeps up with any writers, and takes little from others.
	expireKeys = 128
	// maxExpireKeys bounds both together, so that heartbeats go on.
	maxExpireKeys = 8192
)

// sweeper deletes keys that have ended. Readers do not see them before that either.
type sweeper struct {
	*ground

	members  *membership
	outgoing *outgoing

	// turn counts the sweeps, so that each partition is the first in turn.
	turn int
}

// sweep deletes some. Of replicated tables one member does that; no harm is done where several do.
func (s *sweeper) sweep() {
	parts, budget := s.expiring()
	if len(parts) == 0 || !s.members.mayBeHome() || s.outgoing.held() {
		return
	}
	now, agreed := s.space.clocks.agreed(s.published.Load(), s.now, s.wall)
	if !agreed {
		return
	}
	s.turn++
	for i := 0; i < len(parts) && budget > 0; i++ {
		at := parts[(s.turn+i)%len(parts)]
		budget -= s.expire(at.t, at.p, now, budget)
	}
}

type tablePart struct {
	t *table
	p *partition
}

// expiring lists the partitions with keys that end and are this node's to delete, and says how many
// it may delete now.
func (s *sweeper) expiring() (parts []tablePart, budget int) {
	for _, t := range s.space.sortedTables() {
		for _, p := range t.parts {
			if p.expires.Load() && s.members.homeOf(t, "") == s.cfg.Actor {
				parts = append(parts, tablePart{t, p})
				p.change(func(r *replica.Replica) { budget += r.TakeFreshEndings() })
			}
		}
	}
	return parts, min(budget+expireKeys, maxExpireKeys)
}

// expire deletes up to limit keys of a partition, and returns how many.
func (s *sweeper) expire(t *table, p *partition, now replica.Moment, limit int) int {
	var keys []string
	p.change(func(r *replica.Replica) {
		if keys = r.Expire(now, limit); t.options.Local {
			leaveNothing(r)
		}
	})
	if len(keys) > 0 && !t.options.Local {
		s.space.touch(p)
	}
	s.outgoing.changed(p, keys)
	return len(keys)
}
