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

const (
	// maxEntryBytes bounds the size of an entry, unless it holds a single proposal. The network and
	// the store reuse buffers of 256 KiB, and allocate for anything larger.
	maxEntryBytes = 200 << 10
	// maxInFlightBytes bounds the entries that a follower has not acknowledged.
	maxInFlightBytes = 16 << 20
	// maxUncommittedBytes bounds the entries that a leader has appended but not applied, and also
	// its queue of proposals.
	maxUncommittedBytes = 64 << 20
)

func newRaft(h *Host, l *log, s *state) *raft.RawNode {
	node, err := raft.NewRawNode(&raft.Config{
		ID: l.id, Storage: storage{l, s}, Applied: s.applied, AsyncStorageWrites: true, Logger: assertions{},
		ElectionTick: ElectionTicks, HeartbeatTick: 1, CheckQuorum: true, PreVote: true, StepDownOnRemoval: true,
		ReadOnlyOption: raft.ReadOnlySafe,
		MaxSizePerMsg:  maxEntryBytes, MaxUncommittedEntriesSize: uint64(h.uncommittedBytes()),
		MaxInflightMsgs: 256, MaxInflightBytes: uint64(h.scale(maxInFlightBytes, maxInFlightBytes/4)),
		DisableProposalForwarding: true, // only the leader creates entries, because it assigns their time
	})
	if err != nil {
		panic(halt{err})
	}
	return node
}

// storage implements raft.Storage.
type storage struct {
	*log
	state *state
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard := &pb.HardState{Term: new(s.term), Vote: new(s.vote), Commit: new(max(s.commit, s.state.applied))}
	return hard, s.state.config.conf(), nil
}

// Snapshot returns only the metadata. The rows are sent outside of Raft, by snapshotSender.
func (s storage) Snapshot() (*pb.Snapshot, error) {
	term, err := s.Term(s.state.applied)
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.state.applied), Term: &term}}, err
}

// halt is a panic value that stops one replica; see recoverHalt. The Raft library can report an
// unusable log only by panicking.
type halt struct{ err error }

// assertions is a raft.Logger that turns failed assertions into a halt, and discards everything
// else.
type assertions struct{}

func (assertions) Debug(...any) {}

func (assertions) Debugf(string, ...any) {}

func (assertions) Info(...any) {}

func (assertions) Infof(string, ...any) {}

func (assertions) Warning(...any) {}

func (assertions) Warningf(string, ...any) {}

func (assertions) Error(...any) {}

func (assertions) Errorf(string, ...any) {}

func (a assertions) Fatal(v ...any) { a.Panic(v...) }

func (a assertions) Fatalf(f string, v ...any) { a.Panicf(f, v...) }

func (a assertions) Panicf(f string, v ...any) { a.Panic(fmt.Sprintf(f, v...)) }

func (assertions) Panic(v ...any) {
	panic(halt{fmt.Errorf("%w (%s)", ErrBrokenLog, fmt.Sprint(v...))})
}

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
		// The request waits until the term is on disk. If it did not, the candidate could be
		// elected, crash, and be elected again in the same term.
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
	r.log.evict(r.state.applied, r.host.logCacheBytes())
	if r.state.hasNewRange {
		r.state.hasNewRange = false
		r.emit(rangeChanged, nil)
	}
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
		return r.state.apply(e.GetIndex(), e.Data, r.host.level())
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

const (
	// TickInterval is how often Tick must be called. A leader sends a heartbeat on each tick.
	TickInterval = 100 * time.Millisecond
	// ElectionTicks is the election timeout, unless sites are far apart; see Host.RoundTrip. A voter
	// campaigns after one to two timeouts without a leader.
	ElectionTicks = 6
)

// election is the election timer of a replica that is not the leader. The Raft library's own timer
// draws from crypto/rand, which cannot be seeded. So the library is ticked only while it leads, and
// this timer tells it when to campaign.
type election struct {
	leader uint64
	// elapsed counts the ticks since a leader was heard from or a vote was granted. The replica
	// campaigns when it reaches timeout.
	elapsed, timeout int
	// least is the election timeout, as it was when elapsed began to count.
	least int
}

func (e *election) tick(node *raft.RawNode, h *Host, mayCampaign bool) {
	if e.elapsed == 0 {
		e.least = h.electionTicks()
	}
	if e.elapsed++; e.elapsed == e.least {
		e.timeout = e.least + 1 + h.Rand.IntN(e.least-1)
		_ = node.ForgetLeader() // until now it has refused to vote for others
	}
	if mayCampaign && e.elapsed > e.least && e.elapsed >= e.timeout {
		e.elapsed = 0
		_ = node.Campaign() // ignored on a learner
	}
}

// tickRaft sends the heartbeats, and lets the library step down after an election timeout without a
// majority. The library's timeout is fixed, so a longer one makes it skip a share of the ticks.
func (ls *leaderState) tickRaft() {
	timeout := ls.r.host.electionTicks()
	if ls.raftClock += ElectionTicks; ls.raftClock >= timeout {
		ls.raftClock %= timeout
		ls.r.raft.Tick()
		return
	}
	// The library accepts this message only from a local sender, and then cannot fail.
	_ = ls.r.raft.Step(&pb.Message{Type: pb.MsgBeat.Enum(), From: new(raft.LocalAppendThread)})
}
