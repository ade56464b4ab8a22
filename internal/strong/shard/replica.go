package shard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Replica is one member of a Raft group. In each step its owner passes it inputs (Tick, Receive,
// Propose and so on), then calls Advance and Dispatch, and only then takes a batch from the host's
// buffer. A Replica is not safe for concurrent use.
type Replica struct {
	host  *Host
	log   log
	state *state
	// raft is nil if the replica has no state, is installing a snapshot, or has stopped with err.
	raft *raft.RawNode
	err  error

	election election
	leading  *leaderState // nil unless this replica is the leader
	receiver snapshotReceiver
	// created is the latest time at which the last applied entry can have been created. arrived is
	// when an entry was last appended to the log. Both consider only entries that carry a time; see
	// time.go.
	created creationBound
	arrived time.Duration
	// restored is how old the log was known to be when the node started; see RestoreLogAge.
	restored creationBound
	hashes   hashes
	peers    map[uint64]peerInfo
	// routes remembers where messages came from, since the local configuration may not include the
	// sender yet.
	routes   map[uint64]Address
	deferred []deferredMessage
	// confirmed is the latest answer to AskIndex.
	confirmed struct{ round, index uint64 }
	view      *View // of the current state; created on demand
	// finalized is the ticket of the batch that has the result of Conclude. It is 0 unless the
	// replica is waiting for that batch to be written.
	finalized store.Ticket
	// mustSkipTerms is set from a restart until a leader is known. hasForked is set from a log
	// mismatch until the next snapshot. See fork.go.
	mustSkipTerms, hasForked bool
}

// Empty returns a replica that has no state and waits for a snapshot.
func Empty(h *Host, g Group) *Replica {
	r := &Replica{
		host: h, log: log{hardState: hardState{group: g}, disk: h.Disc}, state: newState(h, g.Shard),
		peers: map[uint64]peerInfo{}, routes: map[uint64]Address{},
	}
	r.receiver.r = r
	return r
}

// Bootstrap returns a replica of a new group. The host's disk must never have held a replica of
// that shard. Once a majority of the voters has bootstrapped, the remaining members are sent a
// snapshot.
func Bootstrap(h *Host, ch InitialConfig) (*Replica, error) { return bootstrap(h, ch, func(*state) {}) }

func bootstrap(h *Host, ch InitialConfig, prepare func(*state)) (*Replica, error) {
	if err := ch.Validate(); err != nil {
		return nil, err
	}
	r := Empty(h, ch.Group)
	s := r.state
	s.metadata, s.head = metadataOf(&ch), head{applied: 1, version: ch.Version, compacted: ch.Version, time: ch.Time}
	if r.log.id = s.config.memberAt(h.Address.Disc).ID; r.log.id == 0 {
		return nil, fmt.Errorf("%w: the initial configuration has no seat for this disk", ErrBadRequest)
	}
	prepare(s)
	s.saveMetadata()
	s.save()
	r.log.term, r.log.base = 1, position{1, 1}
	r.log.sync()
	r.start()
	return r, r.err
}

// Load returns the replicas stored on the host's disk. A replica that cannot be read is returned
// stopped.
func Load(h *Host) ([]*Replica, error) {
	states, err := readRows(h.Disc, replicaRows, (*hardState).code)
	if err != nil {
		return nil, fmt.Errorf("load replicas: %w", err)
	}
	var all []*Replica
	for _, b := range states {
		r := Empty(h, b.group)
		r.log.hardState, r.mustSkipTerms = *b, true
		if !r.log.isRemoved() && !r.receiver.resume() {
			r.start()
		}
		all = append(all, r)
	}
	dropStaged(h.Disc, all)
	return all, nil
}

// Tick advances the replica's timers by TickInterval, and runs its periodic work.
func (r *Replica) Tick() {
	defer r.recoverHalt()
	r.receiver.tick()
	if r.drain(); r.raft == nil { // drain first, so that r.leading is up to date
		return
	}
	if r.maybeDiscard() {
		return
	}
	r.dropView() // an open view keeps the store from reclaiming space
	needed := r.state.applied
	if r.leading != nil {
		r.leading.tick()
		r.leading.tickRaft()
		needed = r.leading.sender.truncationLimit(needed)
	} else {
		r.learnChanges()
		r.election.tick(r.raft, r.host, r.mayCampaign())
	}
	r.state.tickDiscards(r.host.Now.Mono)
	r.resizeCaches()
	r.truncate(needed)
	if r.IsServing() {
		r.audit()
	}
}

// resizeCaches adapts the caches to the number of replicas that share the host.
func (r *Replica) resizeCaches() {
	if s, share := r.state, r.host.rowCacheBytes(); share != s.cacheBytes {
		s.cacheBytes = share
		s.cache.Resize(share)
		r.log.evict(s.applied, r.host.logCacheBytes())
	}
}

// Receive processes a message that was addressed to the host's disk.
func (r *Replica) Receive(from Address, m *Message) {
	defer r.recoverHalt()
	if r.err != nil || m.Group != r.log.group {
		return
	}
	r.routes[m.from] = from
	r.checkFork(m)
	if r.leading != nil {
		r.leading.coalescer.observe(m)
	}
	switch {
	case m.kind == chunkMessage:
		r.receiver.receive(m)
	case r.raft == nil || m.to != r.log.id:
	case m.kind == raftMessage:
		r.step(m.raft)
	case m.kind == ageMessage:
		r.receiveAge(m.from, m.age)
	case r.leading == nil:
	case m.kind == ackMessage:
		r.leading.sender.handleAck(m.ack)
	case isProposal(m.proposal): // a malformed proposal in the log would stop every replica
		r.leading.enqueue(m.proposal)
	}
}

// Resign makes a leader step down immediately, unless it is the only voter.
func (r *Replica) Resign() {
	defer r.recoverHalt()
	if r.drain(); r.leading == nil {
		return
	}
	// Raft steps down when it has not heard from a majority for a whole election timeout.
	for i := 0; i < 2*ElectionTicks && r.raft.BasicStatus().RaftState == raft.StateLeader; i++ {
		r.raft.Tick()
	}
	r.drain()
}

// Advance processes the inputs so far: it queues responses and writes, and applies committed
// entries.
func (r *Replica) Advance() {
	defer r.recoverHalt()
	r.maybeResume()
	if r.drain(); r.err == nil {
		r.receiver.advance()
	}
}

// Dispatch sends out the proposals and read requests made since the previous Dispatch. It follows
// an Advance, but may be put off until after the next one.
func (r *Replica) Dispatch() {
	defer r.recoverHalt()
	if r.leading != nil {
		r.leading.propose()
	}
	if r.drain(); r.leading != nil {
		r.leading.coalescer.advance()
	}
}

// Close releases the replica's snapshots of the store. The replica does nothing afterwards.
func (r *Replica) Close() {
	r.pause()
	r.dropView()
}

// start loads the state and the log from the disk, and creates the Raft node.
func (r *Replica) start() {
	defer r.recoverHalt()
	r.dropView()
	now := r.host.Now.Mono
	s, err := loadState(r.host, r.log.group.Shard)
	if err = cmp.Or(checkLevel(s.level, r.host.level()), errors.Join(err, r.log.load(now))); err != nil {
		r.stop(err)
		return
	}
	r.raft = newRaft(r.host, &r.log, s)
	r.state, r.hashes = s, hashes{s.applied, []uint64{s.hash}}
	r.created, r.arrived, r.restored = creationBound{s.applied, now}, now, creationBound{}
	if slices.Equal(s.config.Voters, []uint64{r.log.id}) && r.mayCampaign() {
		_ = r.raft.Campaign() // a single voter need not wait for the timeout
	}
}

func (r *Replica) step(m *pb.Message) {
	kind := m.GetType()
	switch {
	case kind == pb.MsgTimeoutNow && !r.mayCampaign():
		return
	case kind == pb.MsgReadIndex && !r.mayConfirm():
		return
	case kind == pb.MsgApp && r.interceptAppend(m):
		return
	case kind == pb.MsgHeartbeat && m.GetCommit() > r.log.last():
		r.stop(ErrLostEntries)
		return
	case (kind == pb.MsgHeartbeat || kind == pb.MsgApp) && m.GetTerm() >= r.log.term:
		r.election.elapsed = 0
	}
	_ = r.raft.Step(m) // it rejects responses from former members, which is harmless
}

func (r *Replica) mayCampaign() bool { return !r.host.IsLeaving && !r.log.hasDiverged }

// mayConfirm reports whether Raft may be asked for a read index. With a single voter the library
// answers immediately, even before it has rediscovered what was committed before a crash.
func (r *Replica) mayConfirm() bool {
	return len(r.state.config.Voters) > 1 || r.leading == nil || r.leading.isEstablished
}

func isProposal(data []byte) bool {
	var p Proposal
	return codec.Decode(data, p.code) == nil && (p.Verb == open || p.Validate() == nil)
}

func (r *Replica) pause() {
	r.stopLeading()
	r.raft, r.deferred, r.election = nil, nil, election{}
}

func (r *Replica) stopLeading() {
	if r.leading != nil {
		r.leading.sender.close()
		r.leading = nil
	}
}

func (r *Replica) stop(err error) {
	r.Close()
	r.err = fmt.Errorf("shard %d: %w", r.log.group.Shard, err)
	r.emit(Stopped, r.err)
}

// recoverHalt turns a halt panic into a stopped replica. It is deferred wherever Raft may read the
// log.
func (r *Replica) recoverHalt() {
	switch cause := recover().(type) {
	case nil:
	case halt:
		r.stop(cause.err)
	default:
		panic(cause)
	}
}

func (r *Replica) emit(kind EventKind, err error) {
	r.host.Events = append(r.host.Events, Event{kind, r.log.group.Shard, err})
}

// deferredMessage is a message that may be sent only after a batch has been written.
type deferredMessage struct {
	after   store.Ticket
	message Message
}

func (r *Replica) sendAfter(t store.Ticket, m Message) {
	if r.host.Disc.IsWritten(t) {
		r.send(m)
		return
	}
	r.deferred = append(r.deferred, deferredMessage{t, m})
}

func (r *Replica) send(m Message) {
	if m.kind == raftMessage && m.to == r.log.id {
		_ = r.raft.Step(m.raft) // see step
		return
	}
	m.Group, m.from = r.log.group, cmp.Or(m.from, r.log.id)
	if to := cmp.Or(r.routes[m.to], r.state.config.member(m.to).Address); to.Disc != 0 {
		r.host.Outbox = append(r.host.Outbox, Envelope{to, m})
	}
}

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
		Applied: s.applied, Version: s.version, Time: s.time, Hash: s.hash, Keys: s.keys, Rules: s.rules, Roster: s.config, Release: s.level,
	}
}

// Err returns why the replica has stopped, or nil.
func (r *Replica) Err() error { return r.err }

// IsServing reports whether the replica has a trusted state and is following the log. The results
// of Session, Answer and IsMarked are valid only then.
func (r *Replica) IsServing() bool { return r.raft != nil && !r.log.hasDiverged }

// Sync makes the state that the replica has applied durable.
func (r *Replica) Sync() store.Ticket {
	r.log.save() // the state may have been written without a sync, and a store may skip an empty batch
	return r.host.Disc.Sync()
}

// OpenSession proposes to open a session for this incarnation of the node, or to renew the existing
// one.
func (r *Replica) OpenSession() { r.OpenSessionFor(r.host.Start) }

// OpenSessionFor is like OpenSession, for the incarnation of any node.
func (r *Replica) OpenSessionFor(start uint64) {
	r.Propose(&Proposal{Session: start, Verb: open})
}

// Session returns the ID of this incarnation's session, or 0.
func (r *Replica) Session() uint64 { return r.SessionOf(r.host.Start) }

// SessionOf is like Session, for the incarnation of any node.
func (r *Replica) SessionOf(start uint64) uint64 {
	if s := r.state.sessions.of(start); s != nil {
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
		r.view = (&View{contents: r.state.contents(frozen), frozen: frozen, origin: r.log.group.Origin, generation: r.log.group.Generation}).Share()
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
