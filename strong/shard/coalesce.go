package shard

// Message coalescing.
//
// Sending a message costs far more than processing its contents, so a leader delays messages that
// are likely to become unnecessary, for at most linger. To Raft, such a message is merely late or
// lost, so safety is not affected. There are three cases:
//
//   - A new commit index is also carried by the next entry. Only a follower that has recently sent
//     a proposal, and so has a client waiting, is told immediately.
//   - A read needs heartbeat responses from a majority only. The followers that answered for the
//     previous read are asked first, and the others only if that takes too long. The first
//     heartbeat of each tick always goes out.
//   - An entry also needs only a majority. Small entries go immediately to the followers that were
//     the first to acknowledge the previous one. The others get several at once, and sync once for
//     all of them.

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// linger is how long a leader delays a message that is likely to become unnecessary.
const linger = 2 * time.Millisecond

// maxLingerBytes is the size up to which entries are cheaper than the message and the sync that
// they need.
const maxLingerBytes = 16 << 10

// coalescer delays and drops a leader's outgoing messages as described above.
type coalescer struct {
	r       *Replica
	delayed []delayedMessage
	// proposed is when each follower last sent a proposal.
	proposed map[uint64]time.Duration
	// heartbeatSent lists the members that have been sent a heartbeat in this tick.
	heartbeatSent []uint64
	// heard lists the voters that have answered a heartbeat, most recent first. readQuorum is the
	// prefix of it that made a majority with the leader when a read was last confirmed.
	heard, readQuorum []uint64
	// acked lists the voters that have acknowledged index latest, in order of arrival.
	// fastFollowers are the first ones that, most recently, made a majority with the leader.
	latest               uint64
	acked, fastFollowers []uint64
}

type delayedMessage struct {
	message *pb.Message
	due     time.Duration
}

func (t *coalescer) tick() { t.heartbeatSent = t.heartbeatSent[:0] }

// delays is called for each outgoing message, and reports whether it has taken the message to send
// later.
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

// queue is the counterpart of replace for MsgApp. The entries for one member stay in order, and are
// sent together.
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

// replace drops the delayed message of the same type to the same member, and delays m instead if it
// may wait.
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

// observe is called for each incoming message.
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

// noteAck records that a voter has acknowledged an entry.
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

// readConfirmed records that a majority has confirmed a read, which makes the delayed heartbeats
// unnecessary.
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
