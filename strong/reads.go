package strong

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

// refreshInterval is how often a copy that nobody reads linearizably finds out that it is up to date.
const refreshInterval = time.Second

// reads are the calls that wait for a view of a shard. One round of Raft's ReadIndex is under way at a
// time, and serves all that came before it was asked.
type reads struct {
	admission *admission
	pending   []*read
	round     uint64
	asked     attempt
	// With isConfirmed the copy has all that was answered before fresh.
	isConfirmed            bool
	confirmedAt, refreshed time.Duration
}

type read struct {
	waiter
	Read
	arrived time.Duration
	// round is the first that may serve it, and index that round's answer or a later one's.
	round, index uint64
}

func (rs *reads) add(w waiter, r Read, now time.Duration) {
	rs.pending = append(rs.pending, &read{waiter: w, Read: r, arrived: now, round: rs.round + 1})
}

func (rs *reads) refresh(now time.Duration) {
	if now-max(rs.confirmedAt, rs.refreshed) >= refreshInterval {
		rs.refreshed = now
		rs.add(waiter{deadline: now + DefaultTimeout}, Read{}, now)
	}
}

// maybeStartRound begins a round if one is needed, and reports whether it has.
func (rs *reads) maybeStartRound(r *shard.Replica, leadership shard.Leadership, now time.Duration) bool {
	if answered, _ := r.Confirmed(); answered < rs.round && !rs.asked.isLost(leadership, now) {
		return false
	}
	if !slices.ContainsFunc(rs.pending, (*read).lacksIndex) || !r.AskIndex(rs.round+1) {
		return false
	}
	rs.round++
	rs.asked = attempt{leadership, now + shard.RetryTimeout(0)}
	return true
}

func (q *read) lacksIndex() bool { return !q.Local && q.index == 0 }

func (rs *reads) serve(r *shard.Replica, s *shard.Status, now time.Duration) {
	round, index := r.Confirmed()
	rs.pending = slices.DeleteFunc(rs.pending, func(q *read) bool {
		if q.lacksIndex() && q.round <= round {
			q.index = index
		}
		if q.lacksIndex() || s.Applied < q.index || s.Version < q.AtLeast || r.IsMarked(q.Unmarked) {
			return false
		}
		if !q.Local {
			rs.isConfirmed, rs.confirmedAt = true, max(rs.confirmedAt, q.arrived)
		}
		return q.id == 0 || rs.replyWithView(q, r, now)
	})
}

func (rs *reads) replyWithView(q *read, r *shard.Replica, now time.Duration) bool {
	reply := rs.viewOf(r, now)
	if reply.View != nil {
		rs.admission.reply(q.waiter, reply)
	}
	return reply.View != nil
}

func (rs *reads) viewOf(r *shard.Replica, now time.Duration) Reply {
	reply := Reply{View: r.View(), Staleness: NeverConfirmed, Time: r.Time()}
	if rs.isConfirmed {
		reply.Staleness = now - rs.confirmedAt
	}
	return reply
}

// refuseLocal ends the reads that must not wait.
func (rs *reads) refuseLocal(cause error) {
	rs.end(func(q *read) bool { return q.Read == Read{Local: true} }, cause)
}

func (rs *reads) abandon(which func(waiter) bool, cause error) {
	rs.end(func(q *read) bool { return which(q.waiter) }, cause)
}

func (rs *reads) end(which func(*read) bool, cause error) {
	rs.pending = slices.DeleteFunc(rs.pending, func(q *read) bool {
		if !which(q) {
			return false
		}
		rs.admission.reply(q.waiter, Reply{Err: cause})
		return true
	})
}
