package strong

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

// maxNumbers is how far numbers run ahead of the lowest unanswered one: a shard keeps so many answers.
const maxNumbers = 4096

// writes are the requests that wait for a shard. Each gets a number in the node's session when it is
// first proposed, and is proposed again under that number until the replica here has its answer.
type writes struct {
	admission *admission
	// pending are in the order of their numbers, those without one last.
	pending             []*write
	session, lastNumber uint64
	// applied is how far the replica was when answers were last looked for.
	applied uint64
	// opened is when the session was last asked for, or asked to live on.
	opened attempt
}

type write struct {
	waiter
	proposal shard.Proposal
	sent     attempt
}

// attempt is a message to a leader, and when to take it for lost.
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

// send proposes what is new or lost.
func (ws *writes) send(r *shard.Replica, s *shard.Status, now time.Duration) {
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
			// It travels to the leader, and from there to every member.
			w.sent = attempt{s.Reign, now + shard.RetryTimeout(bytes*len(s.Roster.Members))}
		}
	}
}

func (ws *writes) number(p *shard.Proposal) bool {
	floor := ws.pending[0].proposal.Number
	if ws.session == 0 || floor != 0 && ws.lastNumber-floor >= maxNumbers {
		return false
	}
	ws.lastNumber++
	p.Session, p.Number = ws.session, ws.lastNumber
	return true
}

// keepSession opens a session for the first write, and keeps it from ending under later ones.
func (ws *writes) keepSession(r *shard.Replica, s *shard.Status, now time.Duration) {
	isDue := now >= ws.opened.due+s.Rules.SessionLife/4
	if ws.session == 0 {
		isDue = len(ws.pending) > 0 && ws.opened.isLost(s.Reign, now)
	}
	if isDue {
		ws.opened = attempt{s.Reign, now + shard.RetryTimeout(0)}
		r.OpenSession()
	}
}

// collect looks for answers in the state, where a snapshot may have put them as well as an entry.
func (ws *writes) collect(r *shard.Replica, applied uint64) {
	if applied == ws.applied {
		return
	}
	ws.applied, ws.session = applied, r.Session()
	ws.pending = slices.DeleteFunc(ws.pending, func(w *write) bool {
		switch answer, ok := r.Answer(w.proposal.Session, w.proposal.Number); {
		case ok:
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
