package engine

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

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
