package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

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
