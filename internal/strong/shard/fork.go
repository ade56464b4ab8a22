package shard

// Forked logs.
//
// Raft assumes that a disk never goes back in time. But all disks do when a cluster is restarted
// from volume snapshots, and by different amounts unless the snapshots were taken at the same
// instant. The nodes with the older snapshots may then elect a leader that lacks entries which
// another replica has applied: that replica's log has forked from the group's. Two rules make the
// group converge on the leader's log.
//
// First, the first election after a restart skips many terms. No term is therefore used twice, and
// once the new leader has committed an entry, a log from before the restart cannot win an election.
//
// Second, a replica compares every log position that a leader mentions with its own committed
// entries. On a mismatch it stops serving and requests a snapshot. It is safe for it to drop its
// whole log: it cannot have stored an entry of the new terms, so no commit since the restart has
// relied on it.

import (
	pb "go.etcd.io/raft/v3/raftpb"
)

// skippedTerms exceeds the number of elections between the snapshots of one cluster.
const skippedTerms = 1 << 16

// skipTerms restarts a campaign in a much later term. It is called only once the pre-vote is won,
// because a node that raised its term sooner would depose a leader that the others still follow.
func (r *Replica) skipTerms() {
	term := r.raft.BasicStatus().GetTerm() + skippedTerms
	_ = r.raft.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: &r.log.id, To: &r.log.id, Term: &term}) // any message of a later term will do
	_ = r.raft.Campaign()
}

// checkFork stops serving if a message shows that a current leader lacks an entry that is committed
// here.
func (r *Replica) checkFork(m *Message) {
	if r.raft == nil || r.hasForked {
		return
	}
	committed := r.committed()
	p, term := m.leaderPosition(committed)
	if term < r.log.term || p.index == 0 || p.index > committed || r.log.mayHaveHad(p) {
		return
	}
	r.hasForked, r.log.hasDiverged = true, true
	r.log.sync()
	r.dropView()
	r.emit(Forked, nil)
}

func (r *Replica) committed() uint64 { return max(r.log.commit, r.state.applied) }

// leaderPosition returns a position in the log of the leader that sent m, and that leader's term.
// If m has several, it returns the last one at or before upTo. The position is zero for messages
// that have none.
func (m *Message) leaderPosition(upTo uint64) (p position, term uint64) {
	switch {
	case m.kind == chunkMessage:
		return m.chunk.at, m.chunk.transfer.term
	case m.raft.GetType() == pb.MsgReadIndexResp: // a leader answers only with an entry of its own term
		p = position{m.raft.GetIndex(), m.raft.GetTerm()}
	case m.raft.GetType() == pb.MsgApp:
		p = position{m.raft.GetIndex(), m.raft.GetLogTerm()}
		for _, e := range m.raft.Entries {
			if e.GetIndex() <= upTo {
				p = position{e.GetIndex(), e.GetTerm()}
			}
		}
	}
	return p, m.raft.GetTerm()
}

// mayHaveHad reports whether the log has the position, or may have had it before compaction. A
// compacted position is ruled out only if its term is later than that of the log's base.
func (l *log) mayHaveHad(p position) bool {
	return l.has(p) || p.index < l.base.index && p.term <= l.base.term
}

// interceptAppend reports whether a MsgApp must be withheld from Raft. A replica that has forked
// withholds all of them.
//
// If a MsgApp ends before the commit index, Raft acknowledges all committed entries without
// comparing them. That is only certain to be right if they came from the same leader. For any other
// leader, this function acknowledges just what was sent.
func (r *Replica) interceptAppend(m *pb.Message) bool {
	end, committed := m.GetIndex()+uint64(len(m.Entries)), r.committed()
	if r.hasForked || end >= committed || r.log.has(position{committed, m.GetTerm()}) {
		return r.hasForked
	}
	// A leader of a later term gets no answer. A heartbeat will bring its term, and it will retry.
	if m.GetTerm() == r.log.term {
		answer := &pb.Message{Type: pb.MsgAppResp.Enum(), Term: m.Term, Index: &end}
		r.sendAfter(r.log.synced, Message{to: m.GetFrom(), raft: answer})
	}
	return m.GetTerm() >= r.log.term
}
