package strong

// The write path.
//
// A client's request, usually the commit of a transaction, takes these steps:
//
//  1. The local node gives it the next sequence number in the node's session, and sends it to the
//     leader as a proposal.
//  2. The leader packs the waiting proposals into a log entry (shard/leader.go), and Raft
//     replicates it.
//  3. Every replica applies the entry. For each proposal that it has not seen before, it certifies
//     the transaction, applies the writes if it passes (shard/certify.go), and stores the answer in
//     the session table (shard/sessions.go).
//  4. The local node finds the answer in its own replica's session table, and replies. So a local
//     read that follows sees the write.
//
// Proposals can be lost, so a request is proposed again under the same number whenever the leader
// changes or no answer arrives in time. The session table makes that exactly-once.
//
// Invariant: a request that has no number yet was never sent, so it can fail with a definite error
// such as kv.ErrNoQuorum. Once it has a number, a timeout or an expired session can only yield
// ErrOutcomeUnknown.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// maxNumbers bounds how far sequence numbers run ahead of the lowest unanswered one, and thus how
// many answers the shard stores for a session.
const maxNumbers = 4096

// writes holds the requests that are waiting to be applied to a shard.
type writes struct {
	admission *admission
	host      *shard.Host
	// pending is ordered by sequence number; requests that have none yet come last.
	pending             []*write
	session, lastNumber uint64
	// collected is how far the local replica had applied its log when answers were last collected.
	// sessionAt is the same for the most advanced replica that has reported on the session.
	collected, sessionAt shard.LogPosition
	// opened is the latest attempt to open or renew the session.
	opened attempt
}

// proposer is the local replica, or a relay to another one.
type proposer interface {
	OpenSession()
	Propose(p *shard.Proposal)
}

type write struct {
	waiter
	proposal shard.Proposal
	sent     attempt
}

// attempt records the leader that a message was sent to, and when to consider the message lost.
type attempt struct {
	leadership shard.Leadership
	due        time.Duration
}

func (a attempt) isLost(leadership shard.Leadership, now time.Duration) bool {
	return a.leadership != leadership || now >= a.due
}

func (ws *writes) add(w waiter, r *shard.Request) {
	ws.pending = append(ws.pending, &write{waiter: w, proposal: shard.Proposal{Request: *r}})
}

// send proposes the requests that are new or presumed lost.
func (ws *writes) send(r proposer, s *shard.Status, now time.Duration) {
	ws.keepSession(r, s, now)
	bytes := 0
	for _, w := range ws.pending {
		p := &w.proposal
		if p.Number == 0 && !ws.number(p) {
			break
		}
		bytes += w.bytes
		if w.sent.isLost(s.Reign, now) {
			p.Floor = ws.pending[0].proposal.Number
			r.Propose(p)
			// The request travels to the leader, and from there to every member.
			w.sent = attempt{s.Reign, now + ws.host.RetryTimeout(bytes*len(s.Roster.Members))}
		}
	}
}

// number assigns the next sequence number. It fails if there is no session yet, or too many are
// outstanding.
func (ws *writes) number(p *shard.Proposal) bool {
	floor := ws.pending[0].proposal.Number
	if ws.session == 0 || floor != 0 && ws.lastNumber-floor >= maxNumbers {
		return false
	}
	ws.lastNumber++
	p.Session, p.Number = ws.session, ws.lastNumber
	return true
}

// keepSession opens a session for the first write, and then renews it well before it would expire.
func (ws *writes) keepSession(r proposer, s *shard.Status, now time.Duration) {
	isDue := now >= ws.opened.due+s.Rules.SessionLife/4
	if ws.session == 0 {
		isDue = len(ws.pending) > 0 && ws.opened.isLost(s.Reign, now)
	}
	if isDue {
		ws.opened = attempt{s.Reign, now + ws.host.RetryTimeout(0)}
		r.OpenSession()
	}
}

// collect answers the requests whose results are in the session table. It looks there rather than
// at applied entries, because a snapshot may have delivered the results instead.
func (ws *writes) collect(r *shard.Replica, applied shard.LogPosition) {
	if applied != ws.collected {
		ws.collected = applied
		ws.learn(applied, r.Session(), r.Answer)
	}
}

func appliedPosition(s shard.Status) shard.LogPosition {
	return shard.LogPosition{Generation: s.Group.Generation, Index: s.Applied}
}

// learn processes what one replica knows of this node's session. Its answers are valid in any case,
// but a replica that lags behind another cannot say that the session has expired.
func (ws *writes) learn(at shard.LogPosition, session uint64, answerTo func(session, number uint64) (shard.Answer, bool)) {
	if at.Compare(ws.sessionAt) >= 0 && (session != 0 || ws.session != 0) {
		ws.sessionAt, ws.session = at, session
	}
	ws.pending = slices.DeleteFunc(ws.pending, func(w *write) bool {
		switch answer, ok := answerTo(session, w.proposal.Number); {
		case ok && w.proposal.Session == session:
			ws.admission.reply(w.waiter, Reply{Answer: answer})
		case w.proposal.Number != 0 && w.proposal.Session != ws.session:
			ws.admission.reply(w.waiter, Reply{Err: w.unknown()})
		default:
			return false
		}
		return true
	})
}

func (ws *writes) abandon(which func(waiter) bool, cause error) {
	ws.pending = slices.DeleteFunc(ws.pending, func(w *write) bool {
		switch {
		case !which(w.waiter):
			return false
		case w.proposal.Number == 0:
			ws.admission.reply(w.waiter, Reply{Err: cause})
		default:
			ws.admission.reply(w.waiter, Reply{Err: w.unknown()})
		}
		return true
	})
}

func (w *write) unknown() error { return &OutcomeUnknownError{w.proposal.Session, w.proposal.Number} }
