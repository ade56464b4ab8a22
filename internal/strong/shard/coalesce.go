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
	// heard lists the voters that have answered a heartbeat, most recent first. When a read is
	// confirmed, readQuorum is set to the first of these: as many as make a majority together with
	// the leader.
	heard, readQuorum []uint64
	// latest is the highest index that a voter has acknowledged, and acked lists the voters that
	// have done so, in order of arrival. As soon as they make a majority together with the leader,
	// they become the new fastFollowers.
	latest               uint64
	acked, fastFollowers []uint64
}

type delayedMessage struct {
	message *pb.Message
	due     time.Duration
}

func (c *coalescer) tick() { c.heartbeatSent = c.heartbeatSent[:0] }

// delays is called for each outgoing message, and reports whether it has taken the message to send
// later.
func (c *coalescer) delays(m *pb.Message) bool {
	switch to, kind := m.GetTo(), m.GetType(); {
	case kind == pb.MsgApp:
		isSpare := len(c.fastFollowers) > 0 && !slices.Contains(c.fastFollowers, to) && sizeOf(m.Entries) <= maxLingerBytes
		return c.queue(m, (len(m.Entries) == 0 || isSpare) && c.r.host.Now.Mono >= c.proposed[to]+TickInterval)
	case kind == pb.MsgHeartbeat && !slices.Contains(c.heartbeatSent, to):
		c.heartbeatSent = append(c.heartbeatSent, to)
		return c.replace(m, false)
	case kind == pb.MsgHeartbeat:
		return c.replace(m, len(c.readQuorum) > 0 && !slices.Contains(c.readQuorum, to))
	case kind == pb.MsgReadIndexResp:
		c.readConfirmed()
		c.release(func(k delayedMessage) bool { return k.message.GetTo() == to })
	}
	return false
}

// queue delays a MsgApp if it may wait, and reports whether it did. Unlike replace, it drops no
// entries: those for one member stay in order, and are sent together.
func (c *coalescer) queue(m *pb.Message, mayWait bool) bool {
	isEarlier := func(k delayedMessage) bool { return k.message.GetTo() == m.GetTo() && k.message.GetType() == pb.MsgApp }
	due := c.r.host.Now.Mono + linger
	if i := slices.IndexFunc(c.delayed, isEarlier); i >= 0 {
		due = c.delayed[i].due
	}
	c.delayed = slices.DeleteFunc(c.delayed, func(k delayedMessage) bool { return isEarlier(k) && len(k.message.Entries) == 0 })
	if mayWait {
		c.delayed = append(c.delayed, delayedMessage{m, due})
	} else {
		c.release(isEarlier)
	}
	return mayWait
}

// replace drops the delayed message of the same type to the same member. If m may wait, it delays m
// instead and returns true.
func (c *coalescer) replace(m *pb.Message, mayWait bool) bool {
	i := slices.IndexFunc(c.delayed, func(k delayedMessage) bool {
		return k.message.GetTo() == m.GetTo() && k.message.GetType() == m.GetType()
	})
	switch {
	case i >= 0 && mayWait:
		c.delayed[i].message = m
	case i >= 0:
		c.delayed = slices.Delete(c.delayed, i, i+1)
	case mayWait:
		c.delayed = append(c.delayed, delayedMessage{m, c.r.host.Now.Mono + linger})
	}
	return mayWait
}

// observe is called for each incoming message.
func (c *coalescer) observe(m *Message) {
	switch {
	case m.kind == proposalMessage:
		c.proposed[m.from] = c.r.host.Now.Mono
	case m.raft.GetType() == pb.MsgHeartbeatResp && c.r.state.config.Votes(m.from):
		c.heard = slices.Insert(slices.DeleteFunc(c.heard, func(id uint64) bool { return id == m.from }), 0, m.from)
	case m.raft.GetType() == pb.MsgAppResp && !m.raft.GetReject() && c.r.state.config.Votes(m.from):
		c.noteAck(m.from, m.raft.GetIndex())
	}
}

// noteAck records that a voter has acknowledged an entry.
func (c *coalescer) noteAck(voter, index uint64) {
	if index > c.latest {
		c.latest, c.acked = index, c.acked[:0]
	}
	if index < c.latest || slices.Contains(c.acked, voter) {
		return
	}
	if c.acked = append(c.acked, voter); len(c.acked) == len(c.r.state.config.Voters)/2 {
		c.fastFollowers = append(c.fastFollowers[:0], c.acked...)
	}
}

// readConfirmed records that a majority has confirmed a read, which makes the delayed heartbeats
// unnecessary.
func (c *coalescer) readConfirmed() {
	c.readQuorum = append(c.readQuorum[:0], c.heard[:min(len(c.heard), len(c.r.state.config.Voters)/2)]...)
	c.delayed = slices.DeleteFunc(c.delayed, func(k delayedMessage) bool { return k.message.GetType() == pb.MsgHeartbeat })
}

func (c *coalescer) advance() {
	c.release(func(k delayedMessage) bool { return k.due <= c.r.host.Now.Mono })
	for _, k := range c.delayed {
		c.r.host.WakeAt(k.due)
	}
}

func (c *coalescer) release(which func(delayedMessage) bool) {
	c.delayed = slices.DeleteFunc(c.delayed, func(k delayedMessage) bool {
		if !which(k) {
			return false
		}
		c.r.send(Message{to: k.message.GetTo(), raft: k.message})
		return true
	})
}
