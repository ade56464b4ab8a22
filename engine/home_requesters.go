package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// answerRetention is how long an answer is kept if the requester never confirms it.
const answerRetention = time.Minute

// requesters deduplicates the requests of other members, so that a home decides each only once
// however often it arrives.
type requesters struct {
	piggyback

	home *home

	by map[clock.Actor]*requester
}

// requester is what a home remembers of one member's requests.
type requester struct {
	// floor is the number below which all requests are finished. requests holds the others, sorted
	// by number.
	floor    uint64
	requests []*receivedRequest
	// clusterView and siteView are its last values of homesView.
	clusterView, siteView uint64
}

// receivedRequest is a request from another member, with its answer.
type receivedRequest struct {
	*request

	keys   []string
	answer *answerFrame // nil until it is decided
	// resendAt is the earliest time to send the answer again, and until is when it is dropped.
	resendAt, until time.Time
	retainedBytes   int64
}

func (rs *requesters) onRequest(from clock.Actor, f requestFrame) error {
	a := rs.by[from]
	if a == nil {
		a = &requester{}
		rs.by[from] = a
	}
	rs.raiseFloor(a, f.Floor)
	at, known := a.find(f.Number)
	if known {
		rs.maybeAnswer(a.requests[at])
	}
	if known || f.Number < a.floor {
		return nil
	}
	one, err := rs.read(from, f)
	if err != nil {
		return fmt.Errorf("%w: request: %w", errFrame, err)
	}
	if joined, err := rs.join(from, f.Retirements, f.Objects); !joined {
		return err
	}
	rs.noteView(a, f)
	a.requests = slices.Insert(a.requests, at, one)
	rs.home.admit(one.request)
	return nil
}

// noteView starts a new handoff round if the requester may have used another home meanwhile.
func (rs *requesters) noteView(a *requester, f requestFrame) {
	view, isPerSite := &a.clusterView, rs.shared.store.isPerSite(f.Operation.Table)
	if isPerSite {
		view = &a.siteView
	}
	if *view != f.View {
		*view = f.View
		rs.home.handoff.newRoundIn(isPerSite)
	}
}

// read decodes and validates a request.
func (rs *requesters) read(from clock.Actor, f requestFrame) (*receivedRequest, error) {
	n, op := len(f.Writes), f.Operation.Kind
	if f.Number == math.MaxUint64 || n == 0 || n > kv.MaxBatch || n > 1 && op != opWrite || op < opWrite || op > opReleaseLease {
		return nil, fmt.Errorf("number %d, verb %d, %d keys", f.Number, op, n)
	}
	r := &request{operation: f.Operation, Ticket: Ticket{from, f.Number}, isFinal: f.Final}
	has, hasEdits := make([]replica.VersionTag, n), f.edits != nil
	for i, sent := range f.Writes {
		w, err := sent.write(rs.shared.store)
		if err != nil {
			return nil, err
		}
		if hasEdits {
			w.Edit, w.BaseCreated = f.edits[i].edit(), f.edits[i].notes.Created
		}
		r.ws, has[i] = append(r.ws, w), replica.VersionTag(sent.Has)
	}
	one := &receivedRequest{request: r, keys: keysOf(r.ws), until: rs.now.Add(answerRetention)}
	r.reply = func(a answer) {
		if one.answer, r.ws = rs.shared.store.sendAnswer(a, has), nil; r.batch != nil {
			one.keys, r.batch = a.keys, nil
		}
		if hasEdits {
			one.answer.dots = sendDots(a.done)
		}
		rs.maybeAnswer(one)
		rs.retain(one, a.size)
	}
	return one, nil
}

// maybeAnswer sends the answer, if there is one, with the local versions of the keys. Refusals
// carry them too.
func (rs *requesters) maybeAnswer(one *receivedRequest) {
	if one.answer == nil || rs.now.Before(one.resendAt) {
		return
	}
	f := *one.answer
	f.Number, f.Retirements, f.Objects = one.Number, rs.retirement.digest, rs.pack(one.Table, one.Epoch, one.keys, one.Asker)
	if f.result != nil {
		one.resendAt = rs.now.Add(rs.transmit(one.Asker, frameBatchAnswer, batchAnswerFrame{Answer: f, Result: *f.result}))
		return
	}
	if f.dots != nil {
		one.resendAt = rs.now.Add(rs.transmit(one.Asker, frameEditAnswer, editAnswerFrame{Answer: f, Dots: f.dots}))
		return
	}
	one.resendAt = rs.now.Add(rs.transmit(one.Asker, frameAnswer, f))
}

// shutdownNotice lists the requests of a member that were decided here.
func (rs *requesters) shutdownNotice(to clock.Actor) (f homeShutdownFrame) {
	a := rs.by[to]
	if a == nil {
		return f
	}
	f.Floor = a.floor
	for _, one := range a.requests {
		if one.isDecided {
			f.Decided = append(f.Decided, one.Number)
		}
	}
	return f
}

// expire drops old answers, and the state of fenced incarnations.
func (rs *requesters) expire() {
	for actor, a := range rs.by {
		for len(a.requests) > 0 && rs.now.After(a.requests[0].until) {
			rs.raiseFloor(a, a.requests[0].Number+1)
		}
		if rs.retirement.isFenced(actor) {
			rs.raiseFloor(a, math.MaxUint64)
			delete(rs.by, actor)
		}
	}
}

func (a *requester) find(number uint64) (at int, found bool) {
	return slices.BinarySearchFunc(a.requests, number, func(one *receivedRequest, n uint64) int { return cmp.Compare(one.Number, n) })
}

// raiseFloor forgets the requests below a number, and ignores them from then on.
func (rs *requesters) raiseFloor(a *requester, floor uint64) {
	a.floor = max(a.floor, floor)
	at, _ := a.find(a.floor)
	for _, one := range a.requests[:at] {
		one.isCanceled = true
		rs.shared.retainedBytes.Add(-one.retainedBytes)
	}
	clear(a.requests[:at])
	if a.requests = a.requests[at:]; len(a.requests) == 0 {
		a.requests = nil
	}
}
