package strong

// Linearizable reads.
//
// A replica may lag behind, and a leader may have been deposed without knowing it. A linearizable
// read therefore uses Raft's ReadIndex (Ongaro, section 6.4): the replica asks the leader for its
// commit index, the leader confirms with a majority that it still leads, and the read is served
// locally once the replica has applied that index. This works on any member, writes nothing to the
// log, and uses no leases, so it does not depend on clocks.
//
// One ReadIndex round is in flight per shard, and serves all reads that were waiting when it
// started. A round that is presumed lost is replaced by a new one.
//
// Invariant: a read is served only by a round that started after the read arrived. An earlier
// round's index may miss a write that the client has already seen acknowledged.
//
// A local read skips the round. Its reply says how stale the view may be: the time since the
// arrival of the latest linearizable read that this replica has served.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// refreshInterval is how often an idle replica runs a linearizable read of its own, which keeps the
// reported staleness of local reads low.
const refreshInterval = time.Second

// reads holds the calls that are waiting for a view of a shard.
type reads struct {
	admission *admission
	pending   []*read
	round     uint64
	asked     attempt
	// If isConfirmed is set, the replica has every write that was acknowledged before confirmedAt.
	isConfirmed            bool
	confirmedAt, refreshed time.Duration
}

type read struct {
	waiter
	Read
	arrived time.Duration
	// round is the first round that may serve this read. index is the read index from that round or
	// a later one, or 0 until it is known.
	round, index uint64
	// sent is the latest attempt to pass the read to another node.
	sent attempt
	// batch, if not nil, has the reads that share this one.
	batch *readBatch
	// awaitsSync is that of the call, and synced the write that it waits for, once that has been requested.
	awaitsSync bool
	synced     store.Ticket
}

func (rs *reads) add(w waiter, call Call, now time.Duration) {
	rs.pending = append(rs.pending, &read{waiter: w, Read: call.Read, batch: call.batch, awaitsSync: call.awaitsSync, arrived: now, round: rs.round + 1})
}

func (rs *reads) refresh(now time.Duration) {
	if now-max(rs.confirmedAt, rs.refreshed) >= refreshInterval {
		rs.refreshed = now
		rs.add(waiter{deadline: now + DefaultTimeout}, Call{}, now)
	}
}

// maybeStartRound starts a ReadIndex round if a read needs one and the previous round is answered
// or presumed lost. It reports whether it did.
func (rs *reads) maybeStartRound(r *shard.Replica, leadership shard.Leadership, now time.Duration) bool {
	if answered, _ := r.Confirmed(); answered < rs.round && !rs.asked.isLost(leadership, now) {
		return false
	}
	if !slices.ContainsFunc(rs.pending, (*read).lacksIndex) {
		return false
	}
	rs.closeBatches()
	if !r.AskIndex(rs.round + 1) {
		return false
	}
	rs.round++
	rs.asked = attempt{leadership, now + shard.RetryTimeout(0)}
	return true
}

// closeBatches keeps later reads from sharing the round that is about to start.
func (rs *reads) closeBatches() {
	for _, q := range rs.pending {
		if q.batch != nil {
			q.batch.closeToNewReads()
		}
	}
}

func (q *read) lacksIndex() bool { return !q.Local && q.index == 0 }

// serve answers the reads whose conditions the replica now meets.
func (rs *reads) serve(r *shard.Replica, s *shard.Status, disk *store.Buffer, now time.Duration) {
	round, index := r.Confirmed()
	rs.pending = slices.DeleteFunc(rs.pending, func(q *read) bool {
		if q.lacksIndex() && q.round <= round {
			q.index = index
		}
		if q.lacksIndex() || s.Applied < q.index || s.Version < q.AtLeast || r.IsMarked(q.Unmarked) {
			return false
		}
		if q.awaitsSync && !q.awaitSync(r, disk) {
			return false
		}
		if !q.Local {
			rs.isConfirmed, rs.confirmedAt = true, max(rs.confirmedAt, q.arrived)
		}
		return q.id == 0 || rs.replyWithView(q, r, now)
	})
}

// awaitSync requests a sync of the replica, once, and reports whether it has finished.
func (q *read) awaitSync(r *shard.Replica, disk *store.Buffer) bool {
	if q.synced == 0 && r.IsServing() {
		q.synced = r.Sync()
	}
	return q.synced != 0 && disk.IsWritten(q.synced)
}

// replyWithView answers a read from the replica. It returns false if the replica has no view yet.
func (rs *reads) replyWithView(q *read, r *shard.Replica, now time.Duration) bool {
	reply := rs.viewOf(r, now)
	if reply.View != nil {
		rs.admission.reply(q.waiter, reply)
	}
	return reply.View != nil
}

func (rs *reads) viewOf(r *shard.Replica, now time.Duration) Reply {
	reply := Reply{View: r.View(), Staleness: NeverConfirmed, Time: r.Time(), MayRaise: r.MayRaise()}
	if rs.isConfirmed {
		reply.Staleness = now - rs.confirmedAt
	}
	return reply
}

// refuseLocal fails the plain local reads, which must never wait.
func (rs *reads) refuseLocal(cause error) {
	rs.end(func(q *read) bool { return q.Read == Read{Local: true} && !q.awaitsSync }, cause)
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
