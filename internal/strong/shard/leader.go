package shard

import (
	"bytes"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

// timeInterval is how often an idle group logs its time while any key has an expiry time. If all
// its nodes crash, the time since the last entry is lost.
const timeInterval = 10 * time.Second

// expiryInterval is the minimum time between entries that are proposed only to expire keys.
const expiryInterval = 10 * time.Millisecond

// New proposals wait for the previous entry to commit. They stop waiting batchDelay after that
// entry was proposed, or when batchBytes are queued. So a group with a long round trip has several
// entries in flight.
const (
	batchDelay = 5 * time.Millisecond
	batchBytes = 1 << 20
)

// leaderState is the state that a replica keeps for one term as leader.
type leaderState struct {
	r     *Replica
	since time.Duration
	// isEstablished says that an entry of this term has been applied, and with it everything
	// committed in earlier terms.
	isEstablished bool
	// isChanging says that a configuration change has been proposed but not applied.
	isChanging bool
	// appliedLastTick is the applied index one tick ago. A follower that has reached it counts as
	// caught up.
	appliedLastTick uint64
	// raftClock is the progress towards the library's next tick; see tickRaft.
	raftClock int
	// proposed anchors the time of the latest entry of this term, if hasProposed is set.
	proposed    timeAnchor
	hasProposed bool
	// queue holds the waiting proposals, encoded back to back, and sizes holds their lengths.
	queue     []byte
	sizes     []int
	sender    snapshotSender
	coalescer coalescer
}

// enqueue queues an encoded proposal. If the queue is full the proposal is dropped, and its client
// resends it.
func (ls *leaderState) enqueue(proposal []byte) {
	ls.enqueueCoded(func(c *codec.Coder) { *c = codec.Writer(append(c.Written(), proposal...)) })
}

func (ls *leaderState) enqueueCoded(proposal func(*codec.Coder)) {
	if before := len(ls.queue); before < ls.r.host.queueBytes() {
		ls.queue = codec.Append(ls.queue, proposal)
		ls.sizes = append(ls.sizes, len(ls.queue)-before)
	}
}

// dequeue removes the first n proposals. It keeps the buffer for reuse unless that has grown large.
func (ls *leaderState) dequeue(n, size int) {
	ls.queue, ls.sizes = ls.queue[:copy(ls.queue, ls.queue[size:])], slices.Delete(ls.sizes, 0, n)
	if len(ls.queue) == 0 && cap(ls.queue) > 4*batchBytes {
		ls.queue = nil
	}
}

// propose packs the queued proposals into log entries. Proposals that arrive before these commit
// share the next entry, because an entry costs as much as dozens of the proposals in it.
func (ls *leaderState) propose() {
	ls.maybeExpire()
	if len(ls.sizes) == 0 || !ls.isEstablished || !ls.r.host.Disc.IsWritten(ls.r.log.synced) {
		return
	}
	if due := ls.proposed.at + batchDelay; ls.r.state.applied < ls.r.log.last() && len(ls.queue) < batchBytes && ls.r.host.Now.Mono < due {
		ls.r.host.WakeAt(due)
		return
	}
	ls.maybeRaise() // so that the first write to a new group need not wait for a tick
	a := entryPayload{time: ls.time()}
	taken, from := 0, 0
	for taken < len(ls.sizes) {
		next, to := ls.nextEntry(taken, from)
		if !ls.hasRoom(to - from) {
			break
		}
		// Unlike make, Join does not zero the memory.
		data := bytes.Join([][]byte{codec.Encode(a.code), ls.queue[from:to]}, nil)
		if ls.r.raft.Propose(data) != nil { // too much is uncommitted, or leadership is being transferred
			break
		}
		ls.proposed, ls.hasProposed, taken, from = timeAnchor{a.time, ls.r.host.Now.Mono}, true, next, to
	}
	ls.dequeue(taken, from)
}

// nextEntry returns the end of the entry that starts with a proposal at an offset of the queue.
func (ls *leaderState) nextEntry(first, from int) (next, to int) {
	for next, to = first+1, from+ls.sizes[first]; next < len(ls.sizes) && to-from+ls.sizes[next] <= maxEntryBytes; next++ {
		to += ls.sizes[next]
	}
	return next, to
}

// hasRoom reports whether an entry of that size fits among those that are not applied yet. Raft checks
// that too, but only after the entry has been copied twice.
func (ls *leaderState) hasRoom(bytes int) bool {
	pending := int(ls.r.log.bytesAfter(ls.r.state.applied))
	return pending == 0 || pending+bytes <= ls.r.host.uncommittedBytes()
}

// time returns the time for an entry that is created now.
func (ls *leaderState) time() Time {
	now := ls.r.host.Now.Mono
	clocks := make([]Time, 0, 8)
	for _, id := range ls.r.state.config.Voters {
		if n, _ := ls.r.recent(id); n.start != 0 {
			clocks = append(clocks, n.wall.add(now-n.at))
		}
	}
	return ls.anchor().next(clocks, now)
}

func (ls *leaderState) anchor() timeAnchor {
	if ls.hasProposed {
		return ls.proposed
	}
	return ls.r.anchor()
}

// maybeExpire queues an empty proposal as soon as a key is due to expire. Linearizable reads show
// the key until that entry is applied.
func (ls *leaderState) maybeExpire() {
	s, now := ls.r.state, ls.r.host.Now.Mono
	if len(ls.sizes) > 0 || !ls.isEstablished || s.applied < ls.r.log.last() || s.nextExpiry > ls.anchor().timeAt(now+TickInterval) {
		return
	}
	wait := max(time.Duration(s.nextExpiry-ls.time()), ls.proposed.at+expiryInterval-now)
	if wait <= 0 {
		ls.enqueue(nil)
	} else if wait < TickInterval {
		ls.r.host.WakeAt(now + max(wait, time.Millisecond)) // the shard's time may be standing still
	}
}

func (ls *leaderState) tick() {
	ls.coalescer.tick()
	ls.sender.tick() // committing the first entry may depend on a member that needs a snapshot
	if !ls.isEstablished {
		return
	}
	s := ls.r.state
	if now := ls.time(); now >= s.due() || s.nextExpiry != never && now >= s.time.add(timeInterval) {
		ls.enqueue(nil) // any entry expires whatever is due
	}
	ls.evictSilent()
	ls.maybeRaise()
	if !ls.transferLeadership() {
		ls.changeMembers()
	}
	ls.appliedLastTick = s.applied
}

// evictSilent releases the locks of sessions whose node is down or has restarted.
func (ls *leaderState) evictSilent() {
	s := ls.r.state
	// A new leader waits, because it may itself have been out of touch.
	if ls.r.host.Now.Mono-ls.since < silenceTimeout/2 {
		return
	}
	for _, session := range s.sessions.all {
		owns := func(c *lockSet) bool { return c.session == session.id }
		hosts := func(m Member) bool {
			n, ok := ls.r.recent(m.ID)
			return ok && n.start == session.start
		}
		if slices.ContainsFunc(s.locks.sets, owns) && !slices.ContainsFunc(s.config.Members, hosts) && !slices.Contains(ls.r.host.Clients, session.start) {
			p := Proposal{Session: session.id, Verb: evict}
			ls.enqueueCoded(p.code)
		}
	}
}

// transferLeadership starts a leadership transfer if the node is stopping or losing its vote, and
// reports whether it did.
func (ls *leaderState) transferLeadership() bool {
	r := ls.r
	voters := r.state.config.Voters
	if !r.host.IsLeaving && slices.Contains(voters, r.log.id) {
		return false
	}
	successor := first(voters, func(id uint64) bool { return id != r.log.id && ls.isCaughtUp(id) })
	if successor != 0 {
		r.raft.TransferLeader(successor)
	}
	return successor != 0
}

func (ls *leaderState) changeMembers() {
	config := &ls.r.state.config
	if ls.isChanging || config.IsSettled() {
		return
	}
	if change := config.nextChange(ls.isCaughtUp); change != nil {
		ls.isChanging = ls.r.raft.ProposeConfChange(change) == nil
	}
}

func (ls *leaderState) isCaughtUp(id uint64) bool {
	n, ok := ls.r.recent(id)
	p := ls.progress(id)
	return ok && n.report.id == id && n.report.applied > 0 && p.State == tracker.StateReplicate && p.Match >= ls.appliedLastTick
}

func (ls *leaderState) progress(id uint64) (found tracker.Progress) {
	ls.r.raft.WithProgress(func(of uint64, _ raft.ProgressType, p tracker.Progress) {
		if of == id {
			found = p
		}
	})
	return found
}
