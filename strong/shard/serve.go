package shard

import (
	"go.etcd.io/raft/v3"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// Status describes a replica. Reign is the current leadership, Reach the end of the log, and Roster
// the configuration.
type Status struct {
	Group Group
	// ID is the replica's Raft ID, or 0 before its first snapshot.
	ID      uint64
	Reign   Leadership
	Reach   LogPosition
	Applied uint64
	Version Version
	Time    Time
	Hash    uint64
	Keys    Span
	Rules   Rules
	Roster  Configuration
	// Release is the group's feature level. All members understood it when it was raised.
	Release uint64
	// IsConcluding says that the result of Refound or Conclude is not on disk yet.
	IsConcluding bool
	// Err is the reason why the replica has stopped, or nil.
	Err error
}

// Leads reports whether the replica believes that it is the leader.
func (s Status) Leads() bool { return s.ID != 0 && s.ID == s.Reign.Leader }

// Leadership is a leader and its term. Leader is 0 while none is known. Unanswered messages should
// be resent when the leadership changes.
type Leadership struct{ Leader, Term uint64 }

// Status returns the replica's current status.
func (r *Replica) Status() Status {
	s := r.state
	return Status{
		Group: r.log.group, ID: r.log.id, Reign: Leadership{r.election.leader, r.log.term}, Reach: r.log.lastPosition(), IsConcluding: r.finalized != 0, Err: r.err,
		Applied: s.applied, Version: s.version, Time: s.time, Hash: s.hash, Keys: s.keys, Rules: s.rules, Roster: s.config, Release: s.release,
	}
}

// Err returns why the replica has stopped, or nil.
func (r *Replica) Err() error { return r.err }

// IsServing reports whether the replica has a trusted state and is following the log. The results
// of Session, Answer and IsMarked are valid only then.
func (r *Replica) IsServing() bool { return r.raft != nil && !r.log.hasDiverged }

// OpenSession proposes to open a session for this incarnation of the node, or to renew the existing
// one.
func (r *Replica) OpenSession() {
	r.Propose(&Proposal{Session: r.host.Start, Request: Request{Verb: open}})
}

// Session returns the ID of this incarnation's session, or 0.
func (r *Replica) Session() uint64 {
	if s := r.state.sessions.of(r.host.Start); s != nil {
		return s.id
	}
	return 0
}

// Propose sends a valid proposal to the leader. It may be lost.
func (r *Replica) Propose(p *Proposal) {
	if r.leading != nil {
		r.leading.enqueueCoded(p.code)
		return
	}
	data := codec.Append(make([]byte, 0, p.Size()+48), p.code)
	r.send(Message{to: r.election.leader, kind: proposalMessage, proposal: data})
}

// Answer returns the answer to a proposal, once this replica has applied it.
func (r *Replica) Answer(session, number uint64) (Answer, bool) {
	if s := r.state.sessions.find(session); s != nil {
		if i, ok := s.search(number); ok {
			return s.answers[i].answer, true
		}
	}
	return Answer{}, false
}

// IsMarked reports whether the transaction with this age holds locks.
func (r *Replica) IsMarked(owner Age) bool { return r.state.locks.find(owner) != nil }

// AskIndex sends a ReadIndex request to the leader, and reports whether it could. The request may
// be lost. Rounds count up from 1 in each incarnation of the node.
func (r *Replica) AskIndex(round uint64) bool {
	if r.election.leader == 0 || !r.mayConfirm() {
		return false
	}
	r.raft.ReadIndex([]byte(ordered(r.host.Start) + ordered(round)))
	return true
}

// Confirmed returns the latest round that was answered, and its read index: everything that was
// committed when the round started is at or before that index.
func (r *Replica) Confirmed() (round, index uint64) { return r.confirmed.round, r.confirmed.index }

func (r *Replica) confirm(answer raft.ReadState) {
	asked := string(answer.RequestCtx)
	if len(asked) != 2*numberBytes || numberAt(asked) != r.host.Start {
		return
	}
	if round := numberAt(asked[numberBytes:]); round > r.confirmed.round {
		r.confirmed.round, r.confirmed.index = round, answer.Index
	}
}

// View returns a snapshot of the applied state, or nil if there is no trusted state. The caller
// must close it.
func (r *Replica) View() *View {
	if r.view == nil && r.IsServing() {
		frozen := r.host.Disc.Freeze()
		r.view = (&View{contents: r.state.contents(frozen), frozen: frozen, origin: r.log.group.Origin}).Share()
	}
	if r.view == nil {
		return nil
	}
	return r.view.Share()
}

func (r *Replica) dropView() {
	if r.view != nil {
		r.view.Close()
		r.view = nil
	}
}
