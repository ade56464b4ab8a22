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

// coalescer spares a leader's messages, which cost far more than what they say. To Raft a message that it
// keeps back is only late, or lost. There are three kinds:
//
// That more is committed is said by the next entry as well. Only a follower that waits is told at once.
//
// A read needs the answers of a majority. So it asks those first who answered the last one, and the
// others only if that takes long.
//
// An entry, too, needs only a majority. Small ones go at once to those who were the first to confirm the
// last one. The others get several together, and sync once for them.
type coalescer struct {
	r       *Replica
	delayed []delayedMessage
	// proposed is when each follower last sent a proposal.
	proposed map[uint64]time.Duration
	// heartbeatSent have been sent a heartbeat in this tick.
	heartbeatSent []uint64
	// heard are the voters that have answered a heartbeat, the latest first. The first of them were
	// witnesses when a read was last confirmed.
	heard, readQuorum []uint64
	// arrived are the first voters that have confirmed the entry at latest. Couriers are such voters that were
	// a majority with the leader.
	latest               uint64
	acked, fastFollowers []uint64
}

type delayedMessage struct {
	message *pb.Message
	due     time.Duration
}

func (t *coalescer) tick() { t.heartbeatSent = t.heartbeatSent[:0] }

// delays is shown each message on its way out, and reports whether that is to stay for now.
func (t *coalescer) delays(m *pb.Message) bool {
	switch to, kind := m.GetTo(), m.GetType(); {
	case kind == pb.MsgApp:
		isSpare := len(t.fastFollowers) > 0 && !slices.Contains(t.fastFollowers, to) && sizeOf(m.Entries) <= maxLingerBytes
		return t.queue(m, (len(m.Entries) == 0 || isSpare) && t.r.host.Now.Mono >= t.proposed[to]+TickInterval)
	case kind == pb.MsgHeartbeat && !slices.Contains(t.heartbeatSent, to):
		t.heartbeatSent = append(t.heartbeatSent, to)
		return t.replace(m, false)
	case kind == pb.MsgHeartbeat:
		return t.replace(m, len(t.readQuorum) > 0 && !slices.Contains(t.readQuorum, to))
	case kind == pb.MsgReadIndexResp:
		t.readConfirmed()
		t.release(func(k delayedMessage) bool { return k.message.GetTo() == to })
	}
	return false
}

// queue is replace for entries. Those for one member stay in their order, and leave together.
func (t *coalescer) queue(m *pb.Message, mayWait bool) bool {
	isEarlier := func(k delayedMessage) bool { return k.message.GetTo() == m.GetTo() && k.message.GetType() == pb.MsgApp }
	due := t.r.host.Now.Mono + linger
	if i := slices.IndexFunc(t.delayed, isEarlier); i >= 0 {
		due = t.delayed[i].due
	}
	t.delayed = slices.DeleteFunc(t.delayed, func(k delayedMessage) bool { return isEarlier(k) && len(k.message.Entries) == 0 })
	if mayWait {
		t.delayed = append(t.delayed, delayedMessage{m, due})
	} else {
		t.release(isEarlier)
	}
	return mayWait
}

// replace drops the kept message of the same type for the same member, and keeps this one if it may wait.
func (t *coalescer) replace(m *pb.Message, mayWait bool) bool {
	i := slices.IndexFunc(t.delayed, func(k delayedMessage) bool {
		return k.message.GetTo() == m.GetTo() && k.message.GetType() == m.GetType()
	})
	switch {
	case i >= 0 && mayWait:
		t.delayed[i].message = m
	case i >= 0:
		t.delayed = slices.Delete(t.delayed, i, i+1)
	case mayWait:
		t.delayed = append(t.delayed, delayedMessage{m, t.r.host.Now.Mono + linger})
	}
	return mayWait
}

// observe is shown each message on its way in.
func (t *coalescer) observe(m *Message) {
	switch {
	case m.kind == proposalMessage:
		t.proposed[m.from] = t.r.host.Now.Mono
	case m.raft.GetType() == pb.MsgHeartbeatResp && t.r.state.config.Votes(m.from):
		t.heard = slices.Insert(slices.DeleteFunc(t.heard, func(id uint64) bool { return id == m.from }), 0, m.from)
	case m.raft.GetType() == pb.MsgAppResp && !m.raft.GetReject() && t.r.state.config.Votes(m.from):
		t.noteAck(m.from, m.raft.GetIndex())
	}
}

// noteAck is told that a voter has confirmed an entry.
func (t *coalescer) noteAck(voter, index uint64) {
	if index > t.latest {
		t.latest, t.acked = index, t.acked[:0]
	}
	if index < t.latest || slices.Contains(t.acked, voter) {
		return
	}
	if t.acked = append(t.acked, voter); len(t.acked) == len(t.r.state.config.Voters)/2 {
		t.fastFollowers = append(t.fastFollowers[:0], t.acked...)
	}
}

// readConfirmed is told that a majority has answered for a read.
func (t *coalescer) readConfirmed() {
	t.readQuorum = append(t.readQuorum[:0], t.heard[:min(len(t.heard), len(t.r.state.config.Voters)/2)]...)
	t.delayed = slices.DeleteFunc(t.delayed, func(k delayedMessage) bool { return k.message.GetType() == pb.MsgHeartbeat })
}

func (t *coalescer) advance() {
	t.release(func(k delayedMessage) bool { return k.due <= t.r.host.Now.Mono })
	for _, k := range t.delayed {
		t.r.host.WakeAt(k.due)
	}
}

func (t *coalescer) release(which func(delayedMessage) bool) {
	t.delayed = slices.DeleteFunc(t.delayed, func(k delayedMessage) bool {
		if !which(k) {
			return false
		}
		t.r.send(Message{to: k.message.GetTo(), raft: k.message})
		return true
	})
}
