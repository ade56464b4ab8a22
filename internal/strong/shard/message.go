package shard

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

// Message is sent from one replica to another. It may be lost, duplicated, delayed or reordered.
type Message struct {
	Group    Group
	from, to uint64
	kind     messageKind

	raft     *pb.Message
	proposal []byte
	chunk    *chunk
	ack      *chunkAck
	age      *logAge
}

type messageKind uint8

// The kinds of message. Their numbers are part of the wire format.
const (
	raftMessage messageKind = iota
	proposalMessage
	chunkMessage
	ackMessage
	ageMessage // only for replicas that understand level 2
)

// IsBulk reports whether the message may be large, or must not overtake large ones. Heartbeats,
// votes and reads are not bulk, and must never wait behind bulk messages.
func (m *Message) IsBulk() bool {
	return m.kind == proposalMessage || m.kind == chunkMessage || m.raft.GetType() == pb.MsgApp
}

// IsSnapshot reports whether the message is a snapshot chunk. Only those may create a replica.
func (m *Message) IsSnapshot() bool { return m.kind == chunkMessage }

// Code encodes or decodes the message.
func (m *Message) Code(c *codec.Coder) {
	m.Group.code(c)
	c.Numbers(&m.from, &m.to)
	c.Require(int64(m.from) > 0 && int64(m.to) > 0 && m.from != m.to)
	codec.Number(c, &m.kind)
	switch m.kind {
	case raftMessage:
		m.codeRaft(c)
	case proposalMessage:
		codec.Bytes(c, &m.proposal)
	case chunkMessage:
		codec.Ensure(&m.chunk).code(c)
	case ackMessage:
		codec.Ensure(&m.ack).code(c)
	case ageMessage:
		codec.Ensure(&m.age).code(c)
	default:
		c.Require(false)
	}
}

// wireTypes has a bit for each type of Raft message that is sent between replicas.
const wireTypes uint64 = 1<<pb.MsgApp | 1<<pb.MsgAppResp | 1<<pb.MsgVote | 1<<pb.MsgVoteResp | 1<<pb.MsgPreVote | 1<<pb.MsgPreVoteResp |
	1<<pb.MsgHeartbeat | 1<<pb.MsgHeartbeatResp | 1<<pb.MsgTimeoutNow | 1<<pb.MsgReadIndex | 1<<pb.MsgReadIndexResp

// raftFields holds the scalar fields of a Raft message, so that decoding takes one allocation
// although the library needs a pointer to each.
type raftFields struct {
	kind                                         pb.MessageType
	reject                                       bool
	from, to, term, logTerm, index, commit, hint uint64
}

func (m *Message) codeRaft(c *codec.Coder) {
	r := codec.Ensure(&m.raft)
	f := raftFields{r.GetType(), r.GetReject(), m.from, m.to, r.GetTerm(), r.GetLogTerm(), r.GetIndex(), r.GetCommit(), r.GetRejectHint()}
	codec.Number(c, &f.kind)
	c.Bool(&f.reject)
	c.Numbers(&f.term, &f.logTerm, &f.index, &f.commit, &f.hint)
	codec.Bytes(c, &r.Context)
	codec.List(c, &r.Entries, codeEntry)
	if !c.Reads() {
		return
	}
	c.Require(wireTypes>>uint32(f.kind)&1 == 1 && (f.kind != pb.MsgReadIndex || len(r.Entries) == 1))
	p := new(f)
	r.Type, r.Reject, r.From, r.To, r.Term = &p.kind, &p.reject, &p.from, &p.to, &p.term
	r.LogTerm, r.Index, r.Commit, r.RejectHint = &p.logTerm, &p.index, &p.commit, &p.hint
}

func codeEntry(entry **pb.Entry, c *codec.Coder) {
	e := codec.Ensure(entry)
	f := struct {
		kind        pb.EntryType
		term, index uint64
	}{e.GetType(), e.GetTerm(), e.GetIndex()}
	codec.Number(c, &f.kind)
	c.Numbers(&f.term, &f.index)
	codec.Bytes(c, &e.Data)
	if c.Reads() {
		p := new(f)
		e.Type, e.Term, e.Index = &p.kind, &p.term, &p.index
	}
}

// headOf returns what codeEntry writes before an entry's data.
func headOf(e *pb.Entry) []byte {
	kind, term, index, length := uint64(e.GetType()), e.GetTerm(), e.GetIndex(), uint64(len(e.Data))
	return codec.Encode(func(c *codec.Coder) { c.Numbers(&kind, &term, &index, &length) })
}
