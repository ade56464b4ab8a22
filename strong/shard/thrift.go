package shard

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// linger is how long a leader keeps back a message that is likely to become needless.
const linger = 2 * time.Millisecond

// maxLingerBytes is up to which size entries cost less than the message and the sync that they need.
const maxLingerBytes = 16 << 10

// thrift spares a leader's messages, which cost far more than what they say. To Raft a message that it
// keeps back is only late, or lost. There are three kinds:
//
// That more is committed is said by the next entry as well. Only a follower that waits is told at once.
//
// A read needs the answers of a majority. So it asks those first who answered the last one, and the
// others only if that takes long.
//
// An entry, too, needs only a majority. Small ones go at once to those who were the first to confirm the
// last one. The others get several together, and sync once for them.
type thrift struct {
	r    *Replica
	kept []kept
	// proposed is when each follower last sent a proposal.
	proposed map[uint64]time.Duration
	// beaten have been sent a heartbeat in this tick.
	beaten []uint64
	// heard are the voters that have answered a heartbeat, the latest first. The first of them were
	// witnesses when a read was last confirmed.
	heard, witnesses []uint64
	// arrived are the first voters that have confirmed the entry at latest. Couriers are such voters that were
	// a majority with the leader.
	latest            uint64
	arrived, couriers []uint64
}

type kept struct {
	message *pb.Message
	due     time.Duration
}

func (t *thrift) tick() { t.beaten = t.beaten[:0] }

// keeps is shown each message on its way out, and reports whether that is to stay for now.
func (t *thrift) keeps(m *pb.Message) bool {
	switch to, kind := m.GetTo(), m.GetType(); {
	case kind == pb.MsgApp:
		isSpare := len(t.couriers) > 0 && !slices.Contains(t.couriers, to) && sizeOf(m.Entries) <= maxLingerBytes
		return t.queue(m, (len(m.Entries) == 0 || isSpare) && t.r.host.Now.Mono >= t.proposed[to]+TickInterval)
	case kind == pb.MsgHeartbeat && !slices.Contains(t.beaten, to):
		t.beaten = append(t.beaten, to)
		return t.replace(m, false)
	case kind == pb.MsgHeartbeat:
		return t.replace(m, len(t.witnesses) > 0 && !slices.Contains(t.witnesses, to))
	case kind == pb.MsgReadIndexResp:
		t.confirmed()
		t.release(func(k kept) bool { return k.message.GetTo() == to })
	}
	return false
}

// queue is replace for entries. Those for one member stay in their order, and leave together.
func (t *thrift) queue(m *pb.Message, mayWait bool) bool {
	isEarlier := func(k kept) bool { return k.message.GetTo() == m.GetTo() && k.message.GetType() == pb.MsgApp }
	due := t.r.host.Now.Mono + linger
	if i := slices.IndexFunc(t.kept, isEarlier); i >= 0 {
		due = t.kept[i].due
	}
	t.kept = slices.DeleteFunc(t.kept, func(k kept) bool { return isEarlier(k) && len(k.message.Entries) == 0 })
	if mayWait {
		t.kept = append(t.kept, kept{m, due})
	} else {
		t.release(isEarlier)
	}
	return mayWait
}

// replace drops the kept message of the same type for the same member, and keeps this one if it may wait.
func (t *thrift) replace(m *pb.Message, mayWait bool) bool {
	i := slices.IndexFunc(t.kept, func(k kept) bool { return k.message.GetTo() == m.GetTo() && k.message.GetType() == m.GetType() })
	switch {
	case i >= 0 && mayWait:
		t.kept[i].message = m
	case i >= 0:
		t.kept = slices.Delete(t.kept, i, i+1)
	case mayWait:
		t.kept = append(t.kept, kept{m, t.r.host.Now.Mono + linger})
	}
	return mayWait
}

// hear is shown each message on its way in.
func (t *thrift) hear(m *Message) {
	switch {
	case m.kind == proposalMessage:
		t.proposed[m.from] = t.r.host.Now.Mono
	case m.raft.GetType() == pb.MsgHeartbeatResp && t.r.state.roster.Votes(m.from):
		t.heard = slices.Insert(slices.DeleteFunc(t.heard, func(id uint64) bool { return id == m.from }), 0, m.from)
	case m.raft.GetType() == pb.MsgAppResp && !m.raft.GetReject() && t.r.state.roster.Votes(m.from):
		t.arrive(m.from, m.raft.GetIndex())
	}
}

// arrive is told that a voter has confirmed an entry.
func (t *thrift) arrive(voter, index uint64) {
	if index > t.latest {
		t.latest, t.arrived = index, t.arrived[:0]
	}
	if index < t.latest || slices.Contains(t.arrived, voter) {
		return
	}
	if t.arrived = append(t.arrived, voter); len(t.arrived) == len(t.r.state.roster.Voters)/2 {
		t.couriers = append(t.couriers[:0], t.arrived...)
	}
}

// confirmed is told that a majority has answered for a read.
func (t *thrift) confirmed() {
	t.witnesses = append(t.witnesses[:0], t.heard[:min(len(t.heard), len(t.r.state.roster.Voters)/2)]...)
	t.kept = slices.DeleteFunc(t.kept, func(k kept) bool { return k.message.GetType() == pb.MsgHeartbeat })
}

func (t *thrift) advance() {
	t.release(func(k kept) bool { return k.due <= t.r.host.Now.Mono })
	for _, k := range t.kept {
		t.r.host.WakeAt(k.due)
	}
}

func (t *thrift) release(which func(kept) bool) {
	t.kept = slices.DeleteFunc(t.kept, func(k kept) bool {
		if !which(k) {
			return false
		}
		t.r.send(Message{to: k.message.GetTo(), raft: k.message})
		return true
	})
}
