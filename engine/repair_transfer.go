package engine

import (
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// questionBytes is the size of a question about a chunk.
	questionBytes = 32 << 10
	// transferTimeout is how long nothing may arrive before a transfer is given up.
	transferTimeout = 5 * time.Second
	// leavingTransferTimeout is that time with a member which is about to go: it does not wait for many tries.
	leavingTransferTimeout = 2 * time.Second
	// maxTransferIdle is how long an unanswered request may be kept alive by what else arrives from the same peer, and how long a served transfer is remembered.
	maxTransferIdle = time.Minute
	// noMoreSteps is the step of a pull that asks nothing.
	noMoreSteps = math.MaxUint64
	// maxTransfers bounds the transfers that this node takes at a time.
	maxTransfers = 64
)

// transfer is one partition's repair from one peer.
type transfer struct {
	p      *partition
	peer   clock.Actor
	id     uint64
	step   uint64      // of the question that was asked last
	chunk  *chunkFrame // its answer, when it has arrived and was not taken yet
	intake *replica.IncomingTransfer
	keys   int
	asked  time.Time
	alive  time.Time // when it began, or its answer last seemed to be on its way
}

// startTransfer starts a transfer of what this node's partition lacks, unless one is under way.
func (r *repairs) startTransfer(from clock.Actor, p *partition, full bool) {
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

// ask sends the next question of a transfer.
func (r *repairs) ask(t *transfer, f pullFrame) {
	t.step++
	t.asked = r.now
	var q replica.Question
	t.p.update(func(rep *replica.Replica) { q = rep.Ask(t.intake, questionBytes) })
	f.ID, f.Xfer, f.Step, f.Question = t.p.id, t.id, t.step, q.AppendBinary(nil)
	r.send(t.peer, LaneFast, r.codec.frame(framePull, f))
}

// onChunk keeps a chunk until its turn. With the last one of a full transfer this node's clock grows, never before.
func (r *repairs) onChunk(from clock.Actor, f chunkFrame) error {
	t, ok := r.incoming[f.ID]
	if !ok || t.peer != from || t.id != f.Xfer || t.step != f.Step || t.chunk != nil {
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

// takeArrived takes the chunk that has waited longest, and reports whether there was one.
func (r *repairs) takeArrived() bool {
	if len(r.arrived) == 0 || r.stopped {
		return false
	}
	t := r.arrived[0]
	r.arrived = r.arrived[1:]
	if r.incoming[t.p.id] != t {
		return true
	}
	f := *t.chunk
	t.chunk = nil
	if err := r.takeStep(t, f); err != nil {
		r.report(Event{Kind: EventError, Table: t.p.id.Table, Peer: t.peer.Short(), Err: err})
	}
	return true
}

// takeStep takes a chunk and asks for the next, or ends the transfer.
func (r *repairs) takeStep(t *transfer, f chunkFrame) error {
	if f.Gone || f.Same || r.store.find(f.ID) != t.p || r.isFrozen(t.p) || !r.retirement.knowsRetirementsOf(t.peer, f.Retirements) {
		r.endTransfer(t, f.Same)
		return nil
	}
	done, err := r.takeChunk(t, f)
	switch {
	case errors.Is(err, replica.ErrStale): // an incarnation was closed meanwhile; the next round goes on from what is here by now
		r.endTransfer(t, false)
	case err != nil:
		r.endTransfer(t, false)
		return r.restartIfOwnActor(err)
	case done:
		r.sendFinalAck(t)
		r.finishTransfer(t)
	default:
		r.ask(t, pullFrame{})
	}
	return nil
}

// sendFinalAck tells the peer that its last chunk has arrived. To a node that does not know this it is a question out of turn, which has no effect.
func (r *repairs) sendFinalAck(t *transfer) {
	f := pullFrame{ID: t.p.id, Xfer: t.id, Step: noMoreSteps, Question: replica.Question{}.AppendBinary(nil)}
	r.send(t.peer, LaneFast, r.codec.frame(framePull, f))
}

// extendTransfers gives the transfers from a peer more time: it is alive, and the link may be slow. Questions are answered in their turn, so one that was
// overtaken by much younger ones is lost all the same.
func (r *repairs) extendTransfers(from clock.Actor) {
	for _, t := range r.incoming {
		if t.peer == from && r.now.Sub(t.asked) < maxTransferIdle && r.members.peers[from].answered.Sub(t.asked) < transferTimeout {
			t.alive = r.now
		}
	}
}

func (r *repairs) takeChunk(t *transfer, f chunkFrame) (done bool, err error) {
	answer, err := replica.ParseAnswer(f.Answer)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(answer.Delta.Objects, func(object replica.Packed) bool { return r.store.hasLostMutation(t.p, object) }) {
		return false, replica.ErrStale
	}
	t.keys += len(answer.Delta.Objects)
	answer.Delta = answer.Delta.Without(r.store.isRetired)
	if answer.Clock != nil {
		r.retirement.dropRetired(answer.Clock)
	}
	r.store.counters.repaired.Add(uint64(len(f.Answer)))
	var changed []string
	t.p.update(func(rep *replica.Replica) {
		before := rep.NumConflicts()
		changed, done, err = rep.Take(t.intake, answer)
		changed = r.outgoing.relevantKeys(t.p, changed, before+rep.NumConflicts())
	})
	r.outgoing.changed(t.p, changed)
	r.retirement.sendReissued(t.p, t.intake.MadeAgain())
	return done, err
}

// finishTransfer notes that the partition has what the peer had.
func (r *repairs) finishTransfer(t *transfer) {
	t.p.witness(t.peer, t.intake.Clock())
	t.p.stripContexts()
	r.countRepair(t.intake.IsFull())
	r.report(Event{
		Kind: EventRepaired, Table: t.p.id.Table, Peer: t.peer.Short(),
		Attrs: []slog.Attr{slog.Int("partition", t.p.id.Index), slog.Int("keys", t.keys), slog.Bool("full", t.intake.IsFull())},
	})
	r.endTransfer(t, true)
}

// endTransfer closes a transfer; when it is complete the boot goes on, and a new catalogue makes the tables comparable.
func (r *repairs) endTransfer(t *transfer, complete bool) {
	r.forgetTransfer(t)
	if !complete {
		return
	}
	if !r.boot.ready {
		r.boot.pulled[t.p] = t.peer
	}
	if t.p == r.store.catalogue {
		r.syncSoon()
	}
	r.boot.advance()
}

func (r *repairs) forgetTransfer(t *transfer) {
	delete(r.incoming, t.p.id)
	t.p.update(func(rep *replica.Replica) { rep.Abandon(t.intake) })
}

// dropTransfers forgets the transfers with a member that is gone.
func (r *repairs) dropTransfers(member clock.Actor) {
	r.forgetTransfers(func(t *transfer) bool { return t.peer == member })
	r.forgetServed(func(s *servedTransfer) bool { return s.id.to == member })
}

// expireTransfers gives up transfers whose peer does not answer; the next round tries again.
func (r *repairs) expireTransfers() {
	r.forgetTransfers(func(t *transfer) bool { return t.chunk == nil && r.now.Sub(t.alive) > r.timeoutFor(t.peer) })
	r.forgetServed(func(s *servedTransfer) bool { return s.answer == nil && r.now.After(s.deadline) })
	for _, p := range r.members.sorted {
		p.chunks.free(func(f windowFrame) bool { return r.now.Sub(f.at) > maxTransferIdle })
	}
}

func (r *repairs) timeoutFor(member clock.Actor) time.Duration {
	if p, ok := r.members.peers[member]; ok && p.hello.Leaving {
		return leavingTransferTimeout
	}
	return transferTimeout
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
	// maxAnswerSlices bounds how often the sender of a chunk takes the partition's lock, each time for some thousand keys.
	maxAnswerSlices = 16
	// slicesPerStep is how many of these turns one step takes: the mutations and acknowledgements that arrive meanwhile do not wait for whole chunks.
	slicesPerStep = 2
)

type servedID struct {
	to clock.Actor
	id uint64
}

type servedTransfer struct {
	id       servedID
	p        *partition
	plan     *replica.Plan
	step     uint64 // of the last question
	chunk    uint64 // number of its answer in the peer's window
	deadline time.Time

	question replica.Question
	answer   *replica.Answer // as far as it goes
	leases   int             // that the answer has taken
}

// onPull serves the first or the next step of a transfer.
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
	s, known := r.serving[id]
	p := r.store.find(f.ID)
	switch {
	case p == nil || known && s.p != p || !known && f.Step != 1 || r.audit.withholds(p) || r.boot.standalone && !r.boot.ready || r.boot.withholdsFrom(from):
		r.sendChunk(from, chunkFrame{ID: f.ID, Xfer: f.Xfer, Step: f.Step, Gone: true})
		return nil
	case known && (f.Step != s.step+1 || s.answer != nil):
		return nil // answered already, or asked before the answer to the step before it
	case !known:
		if s, err = r.serve(from, p, f); s == nil {
			return err
		}
	default:
		r.confirmChunk(s)
	}
	s.step, s.deadline = f.Step, r.now.Add(maxTransferIdle)
	s.question, s.answer, s.leases = q, replica.NewAnswer(q), 0
	r.due = append(r.due, s)
	return nil
}

// serve begins to serve a transfer, in place of an earlier one of the same partition. It returns nil when the peer lacks nothing.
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
			r.members.peers[to].chunks = window{} // it has asked in vain, and waited until nothing more came
		}
		return replaced
	})
	s := &servedTransfer{id: servedID{to: to, id: f.Xfer}, p: p, plan: plan}
	r.serving[s.id] = s
	return s, nil
}

// serveDue works on the answers that are due, each in its turn, and reports whether there is more to do. Others get the lock between the turns. While a
// member's window of chunks is full its questions wait, so that a slow link is never given more than it can carry before the member loses patience.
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

// nextDue returns the place of the first question that can be answered now, or -1.
func (r *repairs) nextDue() int {
	return slices.IndexFunc(r.due, func(s *servedTransfer) bool {
		to, connected := r.members.peers[s.id.to]
		return !connected || to.chunks.bytes < windowBytes
	})
}

// confirmChunk notes that the latest chunk of a served transfer has arrived. So has what the peer was sent before.
func (r *repairs) confirmChunk(s *servedTransfer) {
	if to, connected := r.members.peers[s.id.to]; connected {
		to.chunks.confirm(s.chunk)
	}
}

// finishServed ends the service of a transfer of which the peer has everything.
func (r *repairs) finishServed(id servedID) {
	for _, all := range []map[servedID]*servedTransfer{r.serving, r.finishing} {
		if s, ok := all[id]; ok {
			r.confirmChunk(s)
			delete(all, id)
		}
	}
}

// forgetServed ends the service of transfers.
func (r *repairs) forgetServed(which func(*servedTransfer) bool) {
	for _, all := range []map[servedID]*servedTransfer{r.serving, r.finishing} {
		maps.DeleteFunc(all, func(_ servedID, s *servedTransfer) bool { return which(s) })
	}
}

// serveSlice adds to an answer, and sends it when it is complete.
func (r *repairs) serveSlice(s *servedTransfer) (sent bool) {
	var more bool
	var err error
	s.p.view(func(rep *replica.Replica) { more, err = rep.Answer(s.plan, s.question, s.answer, chunkBytes) })
	if s.leases++; more && err == nil && s.leases < maxAnswerSlices {
		return false
	}
	chunk := chunkFrame{ID: s.p.id, Xfer: s.id.id, Step: s.step, Gone: err != nil} // who is told Gone asks again, and goes on from what it has by now
	if err == nil {
		chunk.Answer = s.answer.AppendBinary(nil)
	}
	if to, connected := r.members.peers[s.id.to]; connected {
		r.sent++
		s.chunk = r.sent
		to.chunks.add(s.chunk, len(chunk.Answer), r.now)
	}
	switch {
	case err != nil:
		delete(r.serving, s.id)
	case s.answer.Stage == replica.StageDone:
		delete(r.serving, s.id)
		r.finishing[s.id] = s
	}
	s.answer, s.deadline = nil, r.now.Add(maxTransferIdle)
	r.sendChunk(s.id.to, chunk)
	return true
}

func (r *repairs) sendChunk(to clock.Actor, f chunkFrame) {
	f.Retirements = r.retirement.digest
	r.send(to, LaneBulk, r.codec.frame(frameChunk, f))
}

// countRepair counts a completed transfer.
func (r *repairs) countRepair(full bool) {
	if full {
		r.store.counters.byFull.Add(1)
		return
	}
	r.store.counters.byLog.Add(1)
}
