package strong

// Writing through another node's replica.
//
// A node without a usable replica takes the same steps as in writes.go, but another node proposes for
// it and looks up the answers. The session and the sequence numbers remain those of the first node.
// It can therefore resend a request through any replica, or through its own once it has one, and the
// request is still applied only once.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// relayTimeout is how long a node works on another node's call. That node resends it until then.
const relayTimeout = 2 * time.Second

// relay is a proposer that uses the replica on another disk.
type relay struct {
	multi *multi
	id    shard.ID
	to    shard.Address
}

func (r relay) OpenSession() { r.Propose(&shard.Proposal{}) }

func (r relay) Propose(p *shard.Proposal) { r.multi.send(r.to, LaneBulk, r.id, (*relayRequest)(p)) }

// relayRequest is a proposal of the sender. Without a session, it asks to open or renew one.
type relayRequest shard.Proposal

func (*relayRequest) kind() multiKind { return relayRequestKind }

func (r *relayRequest) code(c *codec.Coder) { (*shard.Proposal)(r).Code(c) }

func (r *relayRequest) handle(m *multi, from sender, id shard.ID) {
	g := m.servingGroup(id)
	if g == nil || r.Validate() != nil {
		return
	}
	switch _, isAnswered := g.replica.Answer(r.Session, r.Number); {
	case r.Session == 0:
		g.replica.OpenSessionFor(from.start)
	case !isAnswered && r.Session == g.replica.SessionOf(from.start): // after a recovery, it may be another node's
		g.replica.Propose((*shard.Proposal)(r))
	}
	g.relayed = append(g.relayed, relayed{from, r.Session, r.Number, m.core.host.Now.Mono + relayTimeout})
}

// relayed is a relayRequest that has not been answered yet.
type relayed struct {
	from            sender
	session, number uint64
	deadline        time.Duration
}

// answerRelayed answers the requests that have been applied, or whose sender has another session
// than it believes.
func (m *multi) answerRelayed(g *group) {
	if len(g.relayed) == 0 || !g.isServing() || g.host.Disc.Err() != nil {
		g.relayed = g.relayed[:0]
		return
	}
	at := appliedPosition(g.status())
	g.relayed = slices.DeleteFunc(g.relayed, func(r relayed) bool {
		session := g.replica.SessionOf(r.from.start)
		answer, isAnswered := g.replica.Answer(session, r.number)
		if session == r.session && !isAnswered {
			return r.deadline <= g.host.Now.Mono
		}
		m.send(r.from.Address, LaneQuick, g.id, &relayReply{r.from.start, session, r.number, at, answer})
		return true
	})
}

// relayReply says which session an incarnation has at a point of the log, and gives the answer to
// one proposal of that session, if there is one.
type relayReply struct {
	start, session, number uint64
	at                     shard.LogPosition
	answer                 shard.Answer
}

func (*relayReply) kind() multiKind { return relayReplyKind }

func (r *relayReply) code(c *codec.Coder) {
	c.Numbers(&r.start, &r.session, &r.number)
	r.at.Code(c)
	r.answer.Code(c)
}

func (r *relayReply) handle(m *multi, _ sender, id shard.ID) {
	if r.start != m.core.host.Start || m.core.findGroup(id) == nil {
		return
	}
	m.core.group(id).writes.learn(r.at, r.session, func(_, number uint64) (shard.Answer, bool) {
		return r.answer, number == r.number && r.answer.Verdict != 0
	})
}
