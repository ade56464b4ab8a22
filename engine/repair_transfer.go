package engine

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

const (
	// questionBytes bounds the size of the replica.Question that one pull carries.
	questionBytes = 32 << 10
	// transferTimeout is how long a transfer may make no progress before it is abandoned.
	transferTimeout = 5 * time.Second
	// pullRetry is the silence after which a starting node repeats a pull. The wait doubles each time.
	pullRetry = 250 * time.Millisecond
	// leavingTransferTimeout applies instead to a peer that is about to leave, and will not wait
	// for many retries.
	leavingTransferTimeout = 2 * time.Second
	// maxTransferIdle bounds how long other traffic from the peer can keep an unanswered pull
	// alive. It is also how long the sender remembers a transfer.
	maxTransferIdle = time.Minute
	// noMoreSteps is the Step of the final pull, which only acknowledges the last chunk.
	noMoreSteps = math.MaxUint64
	// inquiryStep is the Step of a pull that asks only whether the first chunk is still to come. If it
	// is not, the answer is Gone.
	inquiryStep = 0
	// maxTransfers bounds the concurrent incoming transfers.
	maxTransfers = 64
)

// transfer is the receiving side of one partition's repair from one peer.
type transfer struct {
	p      *partition
	peer   clock.Actor
	id     uint64
	step   uint64      // of the last pull
	chunk  *chunkFrame // its answer, once received and until applied
	intake *replica.IncomingTransfer
	keys   int
	bytes  int // of the chunks so far
	asked  time.Time
	alive  time.Time // the start, or the last sign that the answer is in transit

	// finalBytes is the size that the partition will have, if the transfer may exceed the reserve meanwhile.
	// Otherwise it is 0.
	finalBytes int64

	// mayBeLost is set if the network reported a loss while the first pull had no answer.
	mayBeLost bool

	// lastPull is what repeatPulls sends, and numRepeats counts how often that has sent it.
	lastPull   *pullFrame
	numRepeats int
}

// startTransfer begins to pull what p lacks from a peer, unless p has a transfer already, there
// are too many, or there is no room.
func (r *repairs) startTransfer(from clock.Actor, p *partition, full bool) {
	if r.isStalled(p) {
		return
	}
	if _, busy := r.incoming[p.id]; busy || len(r.incoming) >= maxTransfers {
		return
	}
	r.next++
	t := &transfer{p: p, peer: from, id: r.next, alive: r.now}
	var have clock.Clock
	p.update(func(rep *replica.Replica) {
		if t.intake = rep.Begin(); rep.IsVague() {
			full = true
		} else {
			have = rep.Clock()
		}
	})
	r.incoming[p.id] = t
	r.ask(t, pullFrame{Full: full, Clock: have.AppendBinary(nil)})
}

// ask sends the next pull of a transfer.
func (r *repairs) ask(t *transfer, f pullFrame) {
	t.step++
	t.asked = r.now
	var q replica.Question
	t.p.update(func(rep *replica.Replica) { q = rep.Ask(t.intake, questionBytes) })
	f.ID, f.Xfer, f.Step, f.Question = t.p.id, t.id, t.step, q.AppendBinary(nil)
	if t.lastPull, t.numRepeats = nil, 0; !r.boot.ready {
		t.lastPull = f.repetition()
	}
	r.send(t.peer, LaneFast, r.shared.codec.frame(framePull, f))
}

// repetition returns what to send if the pull gets no answer. A first pull must not be repeated: a sender that
// has forgotten the transfer would begin it again, with a newer clock. If the first chunk then arrived after
// all, this node would continue from its cursor, and adopt that clock without the keys before the cursor.
func (f pullFrame) repetition() *pullFrame {
	if f.Step == 1 {
		f.Step, f.Clock = inquiryStep, nil
	}
	return &f
}

// isAnsweredBy reports whether a chunk answers the transfer's last pull, or the inquiry about it.
func (t *transfer) isAnsweredBy(f chunkFrame) bool {
	return t.id == f.Xfer && (t.step == f.Step || t.step == 1 && f.Step == inquiryStep && f.Gone)
}

// repeatPulls sends a starting node's pulls again, if nothing arrives from their peer. A pull or its answer
// is often lost, because the routes of the lanes come up one by one. After transferTimeout, the node's
// first calls would have failed. The transfer stays the same, so an answer that is merely slow still counts.
func (r *repairs) repeatPulls() {
	if r.boot.ready {
		return
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.incoming), catalogue.ComparePartitions) {
		t := r.incoming[id]
		if t.lastPull != nil && t.chunk == nil && min(r.now.Sub(t.asked), r.now.Sub(t.alive)) >= (pullRetry+r.members.answerDelay(t.peer))<<t.numRepeats {
			t.numRepeats++
			r.send(t.peer, LaneFast, r.shared.codec.frame(framePull, *t.lastPull))
		}
	}
}

// onChunk queues a chunk for takeArrived, unless it is stale or a duplicate.
func (r *repairs) onChunk(from clock.Actor, f chunkFrame) error {
	t, ok := r.incoming[f.ID]
	if !ok || t.peer != from || !t.isAnsweredBy(f) || t.chunk != nil {
		return nil
	}
	if p := r.members.peers[from]; t.asked.After(p.answered) {
		p.answered = t.asked
	}
	r.extendTransfers(from)
	if !f.Gone {
		r.boot.noteAnswer(from)
	}
	t.chunk = &f
	r.arrived = append(r.arrived, t)
	return nil
}

// hasLargeTransfer reports whether a transfer has delivered much data and has more to come. Small
// ones are routine while clients write.
func (r *repairs) hasLargeTransfer() bool {
	for _, t := range r.incoming {
		if t.bytes >= chunkBytes/2 {
			return true
		}
	}
	return false
}

// sendFinalAck tells the peer that its last chunk has arrived.
func (r *repairs) sendFinalAck(t *transfer) {
	f := pullFrame{ID: t.p.id, Xfer: t.id, Step: noMoreSteps, Question: replica.Question{}.AppendBinary(nil)}
	r.send(t.peer, LaneFast, r.shared.codec.frame(framePull, f))
}

// extendTransfers gives the transfers from a peer more time, because it is alive and the link may
// be slow. It skips a transfer if the peer has already answered a much later pull: pulls are
// answered in order, so this one must have been lost.
func (r *repairs) extendTransfers(from clock.Actor) {
	for _, t := range r.incoming {
		if t.peer == from && r.now.Sub(t.asked) < maxTransferIdle && r.members.peers[from].answered.Sub(t.asked) < transferTimeout {
			t.alive = r.now
		}
	}
}

// finishTransfer completes a transfer: the partition now has everything that the peer had.
func (r *repairs) finishTransfer(t *transfer) {
	t.p.witness(t.peer, t.intake.Clock())
	t.p.stripContexts()
	r.countRepair(t.intake.IsFull())
	r.shared.report(Event{
		Kind: EventRepaired, Table: t.p.id.Table, Peer: t.peer.Short(),
		Attrs: []slog.Attr{slog.Int("partition", t.p.id.Index), slog.Int("keys", t.keys), slog.Bool("full", t.intake.IsFull())},
	})
	r.endTransfer(t, true)
}

// endTransfer removes a transfer. If it was complete, the caller must advance the startup, and
// after a transfer of the catalogue the tables are compared at once.
func (r *repairs) endTransfer(t *transfer, complete bool) {
	r.forgetTransfer(t)
	if !complete {
		return
	}
	if !r.boot.ready {
		r.boot.pulled[t.p] = t.peer
	}
	if t.finalBytes > 0 { // other partitions may be waiting for their turn
		r.syncSoon()
	}
	if t.p == r.shared.store.catalogue {
		r.syncSoon()
	}
}

// abandonTransfer ends a transfer whose peer is still connected.
func (r *repairs) abandonTransfer(t *transfer) {
	r.sendFinalAck(t) // or its chunk would stay in the peer's window
	r.forgetTransfer(t)
}

func (r *repairs) forgetTransfer(t *transfer) {
	delete(r.incoming, t.p.id)
	t.p.update(func(rep *replica.Replica) { rep.Abandon(t.intake) })
}

// dropTransfers ends all transfers from and to a member that has disconnected. The member may not have
// noticed, so the served ones are remembered for hasBegun.
func (r *repairs) dropTransfers(member clock.Actor) {
	r.forgetTransfers(func(t *transfer) bool { return t.peer == member })
	for id, s := range r.serving {
		if id.to == member {
			r.stopServing(s)
		}
	}
}

// expireTransfers abandons transfers whose peer does not answer. The next repair round tries again.
func (r *repairs) expireTransfers() {
	r.forgetTransfers(func(t *transfer) bool { return t.chunk == nil && r.now.Sub(t.alive) > r.timeoutFor(t.peer) })
	r.forgetServed(func(s *servedTransfer) bool { return s.answer == nil && r.now.After(s.deadline) })
	r.forgetServedOfClosed()
	if len(r.serving) == 0 {
		r.encoded = nil
	}
	if len(r.incoming) == 0 {
		clear(r.buffers[:])
	}
	for _, p := range r.members.sorted {
		p.chunks.free(func(f windowFrame) bool { return r.now.Sub(f.at) > maxTransferIdle })
	}
}

func (r *repairs) timeoutFor(member clock.Actor) time.Duration {
	if p, ok := r.members.peers[member]; ok && p.hello.Leaving {
		return leavingTransferTimeout + r.members.answerDelay(member)
	}
	return transferTimeout + r.members.answerDelay(member)
}

func (r *repairs) forgetTransfers(which func(*transfer) bool) {
	for _, t := range r.incoming {
		if which(t) {
			r.forgetTransfer(t)
		}
	}
}

const (
	// chunkBytes is the size of a repair chunk.
	chunkBytes = 256 << 10
	// maxAnswerSlices bounds the slices in which one chunk is built. Each slice holds the
	// partition's lock for a few thousand keys.
	maxAnswerSlices = 16
	// slicesPerStep is how many slices one step builds, so that mutations and acks do not wait for
	// a whole chunk.
	slicesPerStep = 2
)

type servedID struct {
	to clock.Actor
	id uint64
}

// servedTransfer is the sending side of a transfer.
type servedTransfer struct {
	id       servedID
	p        *partition
	plan     *replica.Plan
	step     uint64 // of the last pull
	chunk    uint64 // the number of its answer in the peer's chunk window
	deadline time.Time

	question  replica.Question
	answer    *replica.Answer // the chunk being built
	numSlices int             // slices spent on that chunk
}

// onPull queues the first or the next pull of a transfer.
func (r *repairs) onPull(from clock.Actor, f pullFrame) error {
	q, err := replica.ParseQuestion(f.Question)
	if err != nil {
		return err
	}
	id := servedID{to: from, id: f.Xfer}
	if f.Step == noMoreSteps {
		r.finishServed(id)
		return nil
	}
	if r.isAnsweredRepeat(id, f) {
		r.sendChunk(from, chunkFrame{ID: f.ID, Xfer: f.Xfer, Step: f.Step, Gone: true})
		return nil
	}
	s, known := r.serving[id]
	p := r.shared.store.find(f.ID)
	switch {
	case !r.canServe(id, f, p):
		r.sendChunk(from, chunkFrame{ID: f.ID, Xfer: f.Xfer, Step: f.Step, Gone: true})
		return nil
	case known && (f.Step != s.step+1 || s.answer != nil):
		return nil // a duplicate, or sent before the previous answer
	case !known:
		if s, err = r.serve(from, p, f); s == nil {
			return err
		}
	default:
		r.confirmChunk(s)
	}
	s.step, s.deadline = f.Step, r.now.Add(maxTransferIdle)
	s.question, s.answer, s.numSlices = q, replica.NewAnswer(q), 0
	r.due = append(r.due, s)
	return nil
}

// canServe reports whether a pull continues or begins a transfer of a partition that this node may send.
func (r *repairs) canServe(id servedID, f pullFrame, p *partition) bool {
	isJoiningAfterRunningAlone := r.boot.standalone && !r.boot.ready
	if p == nil || r.audit.withholds(p) || isJoiningAfterRunningAlone || r.boot.withholdsFrom(id.to) {
		return false
	}
	if s, known := r.serving[id]; known {
		return s.p == p
	}
	return f.Step == 1 && !r.hasBegun(id, p)
}

// hasBegun reports whether the transfer, or a later one of the same partition to that peer, has been served.
// Its first pull is then a duplicate, which must not begin it again; see pullFrame.repetition.
func (r *repairs) hasBegun(id servedID, p *partition) bool {
	for _, all := range []map[servedID]*servedTransfer{r.serving, r.finishing} {
		for other, s := range all {
			if s.p == p && other.to == id.to && other.id >= id.id {
				return true
			}
		}
	}
	return false
}

// isAnsweredRepeat reports whether a starting node repeats a pull whose chunk has been sent. The chunk is not
// kept, so the answer is Gone. That follows the chunk in its lane: the node ignores it if the chunk has
// arrived, and otherwise starts a new transfer at once.
func (r *repairs) isAnsweredRepeat(id servedID, f pullFrame) bool {
	s, to := cmp.Or(r.serving[id], r.finishing[id]), r.members.peers[id.to]
	return s != nil && s.step == max(f.Step, 1) && s.answer == nil && to != nil && !to.hello.Ready
}

// serve begins to serve a transfer, replacing any earlier one of the same partition to that peer.
// It returns nil if the peer lacks nothing.
func (r *repairs) serve(to clock.Actor, p *partition, f pullFrame) (*servedTransfer, error) {
	theirs, err := r.retirement.parseClock(f.Clock)
	if err != nil {
		return nil, err
	}
	r.boot.endStandalone()
	plan := p.plan(to, theirs, f.Full)
	if plan == nil {
		r.sendChunk(to, chunkFrame{ID: f.ID, Xfer: f.Xfer, Step: f.Step, Same: true})
		return nil, nil //nolint:nilnil // there is nothing to serve
	}
	r.forgetServed(func(old *servedTransfer) bool {
		replaced := old.id.to == to && old.p == p
		if replaced && old.answer != nil {
			r.members.peers[to].chunks = window{} // the peer timed out, so no chunk is in transit any more
		}
		return replaced
	})
	plan.LoadFirst()
	s := &servedTransfer{id: servedID{to: to, id: f.Xfer}, p: p, plan: plan}
	r.serving[s.id] = s
	return s, nil
}

// serveDue works on the queued pulls round-robin, releasing the lock between slices, and reports
// whether more work remains. A peer's pulls wait while its chunk window is full, so that a slow
// link never gets more than it can carry before the peer times out.
func (r *repairs) serveDue() (more bool) {
	for range slicesPerStep {
		i := r.nextDue()
		if i < 0 || r.stopped {
			return false
		}
		s := r.due[i]
		r.due = slices.Delete(r.due, i, i+1)
		if r.serving[s.id] == s && !r.serveSlice(s) {
			r.due = append(r.due, s)
		}
	}
	return r.nextDue() >= 0
}

// nextDue returns the index of the first pull that can be answered now, or -1.
func (r *repairs) nextDue() int {
	if r.loading != nil {
		return -1
	}
	return slices.IndexFunc(r.due, func(s *servedTransfer) bool {
		to, connected := r.members.peers[s.id.to]
		return !connected || to.chunks.bytes < r.shared.windowLimit()
	})
}

// confirmChunk records that the latest chunk of a transfer has arrived, and with it all chunks sent
// to that peer before.
func (r *repairs) confirmChunk(s *servedTransfer) {
	if to, connected := r.members.peers[s.id.to]; connected {
		to.confirmIn(&to.chunks, s.chunk, r.now)
	}
}

// finishServed forgets a served transfer that the peer has acknowledged in full.
func (r *repairs) finishServed(id servedID) {
	for _, all := range []map[servedID]*servedTransfer{r.serving, r.finishing} {
		if s, ok := all[id]; ok {
			r.confirmChunk(s)
			delete(all, id)
		}
	}
}

// forgetServed forgets the served transfers that which selects.
func (r *repairs) forgetServed(which func(*servedTransfer) bool) {
	for _, all := range []map[servedID]*servedTransfer{r.serving, r.finishing} {
		maps.DeleteFunc(all, func(_ servedID, s *servedTransfer) bool { return which(s) })
	}
}

// serveSlice adds one slice to the answer, and sends it if it is complete. It returns false if the next slice is due.
func (r *repairs) serveSlice(s *servedTransfer) bool {
	var more bool
	var err error
	s.p.view(func(rep *replica.Replica) { more, err = rep.Answer(s.plan, s.question, s.answer, chunkBytes) })
	if r.startLoad(s) {
		return true
	}
	if s.numSlices++; more && err == nil && s.numSlices < maxAnswerSlices {
		return false
	}
	// After Gone the peer starts a new transfer.
	chunk := chunkFrame{ID: s.p.id, Xfer: s.id.id, Step: s.step, Gone: err != nil}
	if err == nil {
		s.answer.Delta = s.answer.Delta.WithPatches()
		r.encoded = s.answer.AppendBinary(r.encoded[:0])
		chunk.Answer = r.encoded
		s.plan.DropLoaded()
	}
	if to, connected := r.members.peers[s.id.to]; connected {
		r.sent++
		s.chunk = r.sent
		to.chunks.add(s.chunk, len(chunk.Answer), r.now)
	}
	if err != nil || s.answer.Stage == replica.StageDone {
		r.stopServing(s)
	}
	s.answer, s.deadline = nil, r.now.Add(maxTransferIdle)
	r.sendChunk(s.id.to, chunk)
	return true
}

// stopServing frees the buffers of a transfer, and remembers it until its deadline or its final pull.
func (r *repairs) stopServing(s *servedTransfer) {
	delete(r.serving, s.id)
	r.finishing[s.id] = s
	s.plan, s.answer = nil, nil
}

func (r *repairs) sendChunk(to clock.Actor, f chunkFrame) {
	f.Retirements = r.retirement.digest
	r.send(to, LaneBulk, r.shared.codec.frame(frameChunk, f))
}

// countRepair counts a completed transfer.
func (r *repairs) countRepair(full bool) {
	if full {
		r.shared.store.counters.byFull.Add(1)
		return
	}
	r.shared.store.counters.byLog.Add(1)
}

// Merging the chunks that transfers deliver.
//
// A ready node merges one chunk in each step, so that mutations and acks do not wait long. A node
// that is catching up serves no eventual tables yet, and merges several chunks in parallel. A
// partition has only one transfer, so those chunks belong to different replicas, and their order does
// not matter. The step waits for all merges, and then reacts to them one by one.

// maxMerges bounds the chunks of one step.
const maxMerges = 4

// chunkMerge is the merge of one chunk into its partition.
type chunkMerge struct {
	*transfer

	buffer  *replica.Buffer
	changed []string
	isLast  bool
	err     error
	// needed is the room that the chunk needs, if it was not merged for lack of that.
	needed int64
}

// takeArrived handles the oldest queued chunks, and reports whether there were any.
func (r *repairs) takeArrived() bool {
	if len(r.arrived) == 0 || r.stopped {
		return false
	}
	if r.mustAwaitSpilling() {
		return false
	}
	var merges []*chunkMerge
	isAnyComplete := false
	for _, t := range r.dequeueChunks() {
		switch {
		case r.incoming[t.p.id] != t: // abandoned
		case r.canMerge(t):
			merges = append(merges, &chunkMerge{transfer: t, buffer: &r.buffers[len(merges)]})
		default:
			r.endTransfer(t, t.chunk.Same)
			isAnyComplete = isAnyComplete || t.chunk.Same
		}
	}
	known := r.members.knownActors()
	r.runAll(len(merges), func(i int) { merges[i].err = r.mergeChunk(merges[i], known) })
	for _, m := range merges {
		if err := r.continueTransfer(m); err != nil {
			r.shared.report(Event{Kind: EventError, Table: m.p.id.Table, Peer: m.peer.Short(), Err: err})
		}
		isAnyComplete = isAnyComplete || m.isLast
	}
	if isAnyComplete {
		r.boot.advance()
	}
	return true
}

// mustAwaitSpilling reports whether chunks wait until values have left memory. They do not at a ready node with many
// records, whose collection may be waiting for them.
func (r *repairs) mustAwaitSpilling() bool {
	isBulk := !r.boot.ready || r.hasLargeTransfer() && r.shared.store.memory.history.Load() < r.shared.cfg.Memory.DataShare()/64
	// A peer that is full may be keeping its values for this very node, so only this node's room counts.
	return isBulk && r.shared.isSpillingEffective() && r.shared.isAboveOwnCeiling(0)
}

// dequeueChunks returns the transfers whose chunks this step handles. A chunk of the catalogue is
// handled alone, because it can drop tables and retire actors.
func (r *repairs) dequeueChunks() []*transfer {
	n := min(len(r.arrived), maxMerges)
	isCatalogue := func(t *transfer) bool { return t.p == r.shared.store.catalogue }
	if r.boot.ready || slices.ContainsFunc(r.arrived[:n], isCatalogue) || !r.mayMergeAtOnce(r.arrived[:n]) {
		n = 1
	}
	next := slices.Clone(r.arrived[:n])
	r.arrived = slices.Delete(r.arrived, 0, n)
	return next
}

// canMerge reports whether the transfer's chunk has data that its partition can accept.
func (r *repairs) canMerge(t *transfer) bool {
	f := t.chunk
	return !f.Gone && !f.Same && r.shared.store.find(f.ID) == t.p && !r.shared.isFrozen(t.p) &&
		r.retirement.knowsRetirementsOf(t.peer, f.Retirements)
}

// mergeChunk decodes and applies a chunk. It may run concurrently with other merges, so it must
// modify no state of the step except m.
func (r *repairs) mergeChunk(m *chunkMerge, known []clock.Actor) error {
	answer, err := replica.ParseAnswerTo(m.buffer, m.chunk.Answer)
	if err != nil {
		return err
	}
	isLost := func(object replica.Packed) bool { return r.shared.store.hasLostMutation(m.p, object) }
	if slices.ContainsFunc(answer.Delta.Objects, isLost) {
		return replica.ErrStale
	}
	if m.needed = r.roomNeeded(m.transfer, answer.Delta); m.needed > 0 {
		return nil
	}
	m.keys += len(answer.Delta.Objects)
	m.bytes += len(m.chunk.Answer)
	answer.Delta = answer.Delta.Without(r.shared.store.isRetired)
	if answer.Clock != nil {
		r.retirement.dropRetired(answer.Clock)
	}
	r.shared.store.counters.repaired.Add(uint64(len(m.chunk.Answer)))
	if m.intake.IsFull() { // Take then logs only the mutations that one of these members may lack
		m.p.update(func(rep *replica.Replica) { rep.Collect(known) })
	}
	m.p.update(func(rep *replica.Replica) {
		before := rep.NumConflicts()
		m.changed, m.isLast, err = rep.TakeUnsorted(m.intake, answer)
		m.changed = r.outgoing.relevantKeys(m.p, m.changed, before+rep.NumConflicts())
	})
	slices.Sort(m.changed)
	m.changed = slices.Compact(m.changed)
	return err
}

// continueTransfer reacts to the keys that a merge has changed, and then pulls the next chunk or
// ends the transfer.
func (r *repairs) continueTransfer(m *chunkMerge) error {
	t := m.transfer
	t.chunk = nil
	r.countProgress(m)
	r.outgoing.changed(t.p, m.changed)
	r.retirement.sendReissued(t.p, t.intake.MadeAgain())
	switch {
	case m.needed > 0:
		r.stall(t, m.needed)
	case errors.Is(m.err, replica.ErrStale): // an actor was finalized meanwhile; the next round starts over
		r.endTransfer(t, false)
	case m.err != nil:
		r.endTransfer(t, false)
		return r.restartIfOwnActor(m.err)
	case m.isLast:
		r.sendFinalAck(t)
		r.finishTransfer(t)
	default:
		r.ask(t, pullFrame{})
	}
	return nil
}

// A chunk is a fastFrame because the codec would copy its answer two more times at the sender, and
// once more at the receiver.
var _ fastFrame = chunkFrame{}

// CBOR encodes false and true as the simple values 20 and 21 (RFC 8949, section 3.3).
const (
	cborSimple record.Kind = 7 << 5
	cborFalse              = 20
	cborTrue               = 21
)

func (f chunkFrame) sizeHint() int { return 8*record.MaxHead + len(f.ID.Table) + len(f.Answer) }

func (f chunkFrame) appendTo(b []byte) []byte {
	b = record.Array.AppendHead(b, 7)
	b = record.Array.AppendHead(b, 3)
	b = append(record.Text.AppendHead(b, uint64(len(f.ID.Table))), f.ID.Table...)
	for _, n := range []uint64{f.ID.Epoch, uint64(f.ID.Index), f.Xfer, f.Step, f.Retirements} {
		b = record.Number.AppendHead(b, n)
	}
	b = appendCBORBool(appendCBORBool(b, f.Gone), f.Same)
	return append(record.AppendLength(b, record.Bytes, f.Answer), f.Answer...)
}

func appendCBORBool(b []byte, is bool) []byte {
	if is {
		return cborSimple.AppendHead(b, cborTrue)
	}
	return cborSimple.AppendHead(b, cborFalse)
}

// readChunk decodes a chunk that has an answer, which aliases body.
func readChunk(body []byte) (f chunkFrame, ok bool) {
	r := record.ItemsOf(body)
	r.Fields(7)
	r.Fields(3)
	f.ID.Table = string(r.Content(record.Text))
	r.Expect(utf8.ValidString(f.ID.Table))
	f.ID.Epoch, f.ID.Index = r.Number(), int(r.Head(record.Number, Partitions))
	f.Xfer, f.Step, f.Retirements = r.Number(), r.Number(), r.Number()
	r.Expect(r.Head(cborSimple, cborFalse) == cborFalse) // Gone
	r.Expect(r.Head(cborSimple, cborFalse) == cborFalse) // Same
	f.Answer = r.Content(record.Bytes)
	return f, r.Done()
}
