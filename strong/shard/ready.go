package shard

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// maxProbeBytes bounds the entries sent to a follower whose log position the leader does not know
// yet.
const maxProbeBytes = 16 << 10

// drain sends the deferred messages whose batch has been written, and then handles Raft's output
// until there is no more.
func (r *Replica) drain() {
	r.deferred = slices.DeleteFunc(r.deferred, func(p deferredMessage) bool {
		if !r.host.Disc.IsWritten(p.after) {
			return false
		}
		r.send(p.message)
		return true
	})
	for r.raft != nil && r.raft.HasReady() {
		r.handleReady(r.raft.Ready())
	}
}

func (r *Replica) handleReady(ready raft.Ready) {
	if ready.SoftState != nil {
		r.handleSoftState(ready.SoftState)
	}
	for _, answer := range ready.ReadStates {
		r.confirm(answer)
		if r.leading != nil {
			r.leading.coalescer.readConfirmed()
		}
	}
	if m := first(ready.Messages, func(m *pb.Message) bool { return m.GetType() == pb.MsgStorageAppend }); m != nil {
		r.persist(m)
	}
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
		case raft.LocalApplyThread:
			r.apply(m)
		default:
			r.transmit(m)
		}
	}
}

func (r *Replica) handleSoftState(s *raft.SoftState) {
	r.election.leader = s.Lead
	if r.mustSkipTerms && s.RaftState == raft.StateCandidate {
		r.skipTerms()
	}
	r.mustSkipTerms = r.mustSkipTerms && s.Lead == 0 && s.RaftState != raft.StateCandidate
	r.stopLeading()
	if s.RaftState == raft.StateLeader {
		r.leading = &leaderState{r: r, since: r.host.Now.Mono, appliedLastTick: r.state.applied, sender: snapshotSender{r: r, logEnd: r.log.end}}
		r.leading.coalescer = coalescer{r: r, proposed: map[uint64]time.Duration{}}
		r.election.elapsed = 0
		r.emit(Elected, nil)
	}
}

func (r *Replica) persist(m *pb.Message) {
	if m.GetVote() != 0 && (m.GetVote() != r.log.vote || m.GetTerm() != r.log.term) {
		r.election.elapsed = 0
	}
	if slices.ContainsFunc(m.Entries, hasTime) {
		r.arrived = r.host.Now.Mono
	}
	r.log.write(m, r.host.Now.Mono)
	for _, answer := range m.Responses {
		r.sendAfter(r.log.synced, Message{to: answer.GetTo(), raft: answer})
	}
}

func (r *Replica) transmit(m *pb.Message) {
	switch kind := m.GetType(); {
	case kind == pb.MsgVote:
		// Otherwise a candidate whose term is not on disk could be elected, crash, and be elected
		// again in the same term.
		r.sendAfter(r.log.synced, Message{to: m.GetTo(), raft: m})
		return
	case kind == pb.MsgSnap:
		if r.leading != nil {
			r.leading.sender.request(m.GetTo())
		}
		return
	case kind == pb.MsgApp && r.isLargeProbe(m):
		m.Entries = nil // Raft repeats a probe with every heartbeat, which would saturate a slow link
	}
	if r.leading == nil || !r.leading.coalescer.delays(m) {
		r.send(Message{to: m.GetTo(), raft: m})
	}
}

func (r *Replica) isLargeProbe(m *pb.Message) bool {
	return sizeOf(m.Entries) > maxProbeBytes && r.leading != nil && r.leading.progress(m.GetTo()).State == tracker.StateProbe
}

func sizeOf(entries []*pb.Entry) (bytes int) {
	for _, e := range entries {
		bytes += len(e.Data)
	}
	return bytes
}

// apply handles a MsgStorageApply. It needs no sync, because the entries can be replayed from the
// log.
func (r *Replica) apply(m *pb.Message) {
	if r.log.hasDiverged {
		return
	}
	r.dropView()
	defer r.state.save()
	for _, e := range m.Entries {
		if err := r.applyEntry(e); err != nil {
			panic(halt{fmt.Errorf("entry %d: %w", e.GetIndex(), err)})
		}
		r.state.applied = e.GetIndex()
		r.hashes.add(r.state.hash)
		if r.leading != nil && e.GetTerm() == r.log.term {
			r.leading.isEstablished = true
		}
		if hasTime(e) {
			r.created = creationBound{e.GetIndex(), r.arrived}
		}
	}
	r.log.evict(r.state.applied, cacheBytes)
	for _, answer := range m.Responses {
		r.send(Message{to: answer.GetTo(), raft: answer})
	}
}

func (r *Replica) applyEntry(e *pb.Entry) error {
	switch {
	case e.GetType() == pb.EntryConfChangeV2:
		return r.reconfigure(e)
	case e.GetType() != pb.EntryNormal:
		return ErrUnknownEntry
	case len(e.Data) == 0: // the empty entry that starts a leader's term
		return nil
	default:
		return r.state.apply(e.GetIndex(), e.Data, r.host.release())
	}
}

func (r *Replica) reconfigure(e *pb.Entry) error {
	change, err := decodeChange(e.Data)
	if err != nil {
		return err
	}
	config := &r.state.config
	config.adopt(r.raft.ApplyConfChange(change))
	config.changed = position{e.GetIndex(), e.GetTerm()}
	r.state.saveMetadata()
	r.host.Disc.Flush() // the log must not get two changes ahead of the configuration on disk
	maps.DeleteFunc(r.peers, func(id uint64, _ peerInfo) bool { return config.member(id).ID == 0 })
	if r.leading != nil {
		r.leading.isChanging = false
		r.emit(Reconfigured, nil)
	}
	return nil
}
