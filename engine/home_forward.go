package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// needsHome says whether writes are decided by the homes of their keys.
func (s *store) needsHome(t *table, ws []replica.Write, op operation) bool {
	return op.Lease != 0 || (ws[0].If != nil || t.options.Order == kv.HomeOrder) && s.hasHomes(t)
}

// writeAtHome lets the homes of the keys write, and waits for their answers.
func (e *Engine) writeAtHome(ctx context.Context, t *table, ws []replica.Write, op operation) (Written, error) {
	if size := sizeOf(ws); len(ws) > 1 && size > maxHomeBytes {
		return Written{}, &backend.BatchTooLargeError{Size: size, Limit: maxHomeBytes, Unit: "bytes in a table with order home"}
	}
	r := newForwardedCall(t, op, slices.Clone(ws)...)
	for i := range r.ws {
		r.ws[i].Value = slices.Clone(r.ws[i].Value) // the errand may outlast the call
	}
	if err := e.forward(ctx, r); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	return e.outcome(ctx, t, r)
}

// unknownOutcome is the outcome of writes of which no home has told. With ErrNotAcknowledged callers count on
// a place for each key.
func unknownOutcome(keys int, err error) Written {
	if !errors.Is(err, ErrNotAcknowledged) {
		return Written{}
	}
	return Written{Previous: make([]Entry, keys), Contexts: make([]string, keys)}
}

// forward waits until an errand is over. The error says why nobody waited so long.
func (e *Engine) forward(ctx context.Context, r *forwardedCall) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ask the home of the key: %w", err)
	}
	e.post(r)
	why := ErrClosed
	select {
	case <-r.finished:
		return nil
	case <-ctx.Done():
		if e.ctx.Err() == nil { // if both have ended, chance must not choose: simulations replay
			why = ctx.Err()
		}
	case <-e.ctx.Done():
	}
	select {
	case <-r.finished: // both have happened
		return nil
	default:
	}
	if r.writes() {
		e.post(cancelCall{r})
		return fmt.Errorf("%w: %w", errUnanswered, why)
	}
	return fmt.Errorf("ask the home of the key: %w", why)
}

// outcome is what the client of an errand is told.
func (e *Engine) outcome(ctx context.Context, t *table, r *forwardedCall) (out Written, err error) {
	if err = r.err(); !slices.ContainsFunc(r.done, func(d replica.Written) bool { return d.Context != nil }) {
		return unknownOutcome(len(r.ws), err), err
	}
	out = e.describe(ctx, t, r.ws, r.done)
	out.Acked = r.nodes
	return out, err
}

// err sums up the errors of an errand that is over.
func (call *forwardedCall) err() error {
	var refused kv.RefusedKeysError
	var unconfirmed error
	for i, err := range call.errs {
		switch {
		case errors.Is(err, ErrNotAcknowledged):
			unconfirmed = err
		case err != nil:
			refused.Keys, refused.Err = append(refused.Keys, call.ws[i].Key), err
		}
	}
	switch len(refused.Keys) {
	case 0:
		return unconfirmed
	case len(call.ws):
		return refused.Err
	}
	return errors.Join(&refused, unconfirmed)
}

var (
	// errUnanswered is about a write whose home has fallen silent. Nobody repeats it at another one.
	errUnanswered error = &rewordedError{
		"not acknowledged: the home of the key has not answered; the write may have been applied: read before you repeat it",
		[]error{ErrNotAcknowledged},
	}
	errNoHome error = &rewordedError{"the home of the key is not ready, or does not answer: nothing was written, try again", []error{ErrNotReady}}
)

// forwarder are what clients of this node wait for at the homes of their keys.
type forwarder struct {
	piggyback

	home      *home
	persister *persister

	// requests are under way, by their numbers: from floor to last.
	requests    map[uint64]*forwardedRequest
	floor, last uint64
	// parked found no home, and try again with the next tick.
	parked []*forwardedRequest
}

// forwardedCall is one call of a client. It belongs to the step until over is closed.
type forwardedCall struct {
	operation

	ws []replica.Write
	// independent lets each write hold or fail by itself.
	independent bool
	finished    chan struct{}
	// sent is told of each request, and acked of the end, in simulations; else they are nil.
	sent  func(Ticket)
	acked func(nodes int, err error)

	// done and errs are what has come of each write; nodes is how many have all at least.
	done  []replica.Written
	errs  []error
	nodes int
	// lastAnswer is the last answer, and trip what it has answered.
	lastAnswer  answer
	lastRequest *forwardedRequest

	open       int // writes without an answer
	requests   []*forwardedRequest
	deadline   time.Time
	isCanceled bool
}

// forwardedRequest is those writes of an errand that go to one home.
type forwardedRequest struct {
	call           *forwardedCall
	indexes        []int
	home           clock.Actor
	number         uint64
	isFinal        bool
	redirects      int                 // how many were asked since the last tick that found no home
	versionsBefore [][]replica.Version // of the keys, when it began
	resendAt       time.Time
	local          *request // where this node is the home
}

// cancelCall says that the client of an errand waits no longer, or has no use for the turn that it has.
type cancelCall struct{ call *forwardedCall }

func newForwarder() forwarder { return forwarder{requests: map[uint64]*forwardedRequest{}} }

func newForwardedCall(t *table, op operation, ws ...replica.Write) *forwardedCall {
	op.Table, op.Epoch = t.name, t.epoch
	return &forwardedCall{operation: op, ws: ws, finished: make(chan struct{}), done: make([]replica.Written, len(ws)), errs: make([]error, len(ws)), open: len(ws)}
}

// apply implements Input.
func (call *forwardedCall) apply(c *Core) {
	call.deadline = c.now.Add(c.cfg.AckTimeout + handoffTimeout)
	all := &forwardedRequest{call: call, indexes: make([]int, len(call.ws))}
	for i := range all.indexes {
		all.indexes[i] = i
	}
	c.forwarder.route(all, nil)
}

// apply implements Input. What is not written yet stays so, as far as this node can see to that: it
// would replace what the client writes next.
func (g cancelCall) apply(c *Core) {
	e := g.call
	if e.Kind == opAcquireLease {
		e.isCanceled = true
		c.forwarder.maybeReleaseLease(e)
		return
	}
	if e.acked != nil {
		return // a simulation waits on
	}
	e.deadline = c.now
	for _, r := range e.requests {
		if c.forwarder.complete(r, answer{err: errUnanswered}); r.local != nil {
			r.local.isCanceled = true
		}
	}
}

// route sends writes that nobody has decided to their homes: those that the last receiver has
// named, or else those that this node sees.
func (fw *forwarder) route(was *forwardedRequest, named []clock.Actor) {
	e := was.call
	t, err := fw.store.tableAt(e.Table, e.Epoch)
	switch {
	case fw.stopped || fw.frozen.Load():
		err = ErrClosed
	case !fw.now.Before(e.deadline):
		err = errNoHome
	}
	if err != nil {
		fw.finish(was, answer{err: err})
		return
	}
	var requests []*forwardedRequest
	for i, index := range was.indexes {
		home, isFinal := fw.members.homeOf(t, e.ws[index].Key), false
		if named != nil {
			home, isFinal = fw.redirect(was, named[i])
		}
		at := slices.IndexFunc(requests, func(r *forwardedRequest) bool { return r.home == home })
		if at < 0 || e.independent {
			at, requests = len(requests), append(requests, &forwardedRequest{call: e, home: home, redirects: was.redirects + 1})
		}
		r, key := requests[at], e.ws[index].Key
		r.isFinal = r.isFinal || isFinal
		r.indexes, r.versionsBefore = append(r.indexes, index), append(r.versionsBefore, t.partition(key).versions(key))
	}
	for _, r := range requests {
		fw.begin(r)
	}
}

// redirect says where a request goes whose receiver has named another home. That one may name a third:
// were it to decide, there would be two homes whenever two members become ready in a row. Only where
// this node cannot reach the home does the receiver decide in its place.
func (fw *forwarder) redirect(was *forwardedRequest, named clock.Actor) (home clock.Actor, isFinal bool) {
	if fw.canForwardTo(named) {
		return named, false
	}
	return was.home, true
}

// canForwardTo says whether a request can be passed on to somebody, who may not have said yet that it is
// ready, or that it is no loner any more.
func (fw *forwarder) canForwardTo(a clock.Actor) bool {
	if p := fw.members.peers[a]; p != nil {
		return p.isResponsive() && fw.members.boot.awaits(p)
	}
	return a == fw.cfg.Actor && fw.members.mayBeHome()
}

func (fw *forwarder) begin(r *forwardedRequest) {
	fw.last++
	r.number, fw.requests[fw.last] = fw.last, r
	r.call.requests = append(r.call.requests, r)
	if r.call.sent != nil {
		r.call.sent(Ticket{fw.cfg.Actor, r.number})
	}
	if r.home != fw.cfg.Actor {
		fw.sendRequest(r)
		return
	}
	r.local = &request{
		operation: r.call.operation, Ticket: Ticket{r.home, r.number}, ws: r.writes(), isFinal: r.isFinal,
		reply: func(a answer) { fw.complete(r, a) },
	}
	fw.home.admit(r.local)
}

func (r *forwardedRequest) writes() []replica.Write {
	ws := make([]replica.Write, len(r.indexes))
	for i, index := range r.indexes {
		ws[i] = r.call.ws[index]
	}
	return ws
}

// sendRequest sends a request, with what this node has of its keys.
func (fw *forwarder) sendRequest(r *forwardedRequest) {
	e, ws := r.call, r.writes()
	f := requestFrame{
		Number: r.number, Floor: fw.floor, Retirements: fw.retirement.digest, View: fw.members.homesView(), Final: r.isFinal, Operation: e.operation,
		Objects: fw.pack(e.Table, e.Epoch, keysOf(ws), r.home),
	}
	for i, w := range ws {
		f.Writes = append(f.Writes, sendWrite(w, r.versionsBefore[i]))
	}
	if p := fw.members.peers[r.home]; p != nil {
		p.reachability.expect(fw.now)
	}
	r.resendAt = fw.now.Add(resendAfter + fw.transmit(r.home, frameRequest, f))
}

// onAnswer joins what the home has before the client hears of it.
func (fw *forwarder) onAnswer(from clock.Actor, f answerFrame) error {
	r := fw.requests[f.Number]
	if r == nil || r.home != from {
		return nil
	}
	a, err := f.answer(r.versionsBefore)
	if err != nil {
		return err
	}
	if a.err == nil && a.done == nil && r.call.writes() {
		return fmt.Errorf("%w: an answer without what was written", errFrame)
	}
	if joined, err := fw.join(from, f.Retirements, f.Objects); !joined {
		return err
	}
	fw.complete(r, a)
	return nil
}

// onHomeShutdown takes elsewhere what a home that goes down has not decided.
func (fw *forwarder) onHomeShutdown(from clock.Actor, f homeShutdownFrame) error {
	fw.members.peers[from].hello.Leaving = true
	for _, r := range fw.inFlight() {
		if r.home == from && r.number >= f.Floor && !slices.Contains(f.Decided, r.number) {
			fw.complete(r, answer{err: errNotHome})
		}
	}
	return nil
}

func (fw *forwarder) complete(r *forwardedRequest, a answer) {
	if fw.requests[r.number] != r {
		return
	}
	delete(fw.requests, r.number)
	for fw.floor <= fw.last && fw.requests[fw.floor] == nil {
		fw.floor++
	}
	switch {
	case !errors.Is(a.err, errNotHome) || r.call.Kind == opReleaseLease:
		fw.finishWhenDurable(r, a)
	case len(a.homes) > 0 && r.redirects <= len(fw.members.sorted)+1: // else they name each other
		fw.route(r, a.homes)
	default:
		r.redirects, fw.parked = 0, append(fw.parked, r)
	}
}

// finishWhenDurable tells the client, once what the home has written is on disc here too if it is to be.
func (fw *forwarder) finishWhenDurable(r *forwardedRequest, a answer) {
	t, err := fw.store.tableAt(r.call.Table, r.call.Epoch)
	if err != nil || a.err != nil || r.home == fw.cfg.Actor || !r.call.writes() || !t.parts[0].isPersistent() || t.parts[0].isLazySync() {
		fw.finish(r, a)
		return
	}
	fw.persister.whenDurable(func(failed error) {
		a.err = errUnsaved(failed)
		fw.finish(r, a)
	})
}

func (fw *forwarder) finish(r *forwardedRequest, a answer) {
	e := r.call
	for i, index := range r.indexes {
		if e.errs[index] = a.err; a.done != nil {
			e.done[index] = a.done[i]
		}
	}
	if a.acked > 0 {
		e.nodes = min(cmp.Or(e.nodes, a.acked), a.acked)
	}
	e.lastAnswer, e.lastRequest = a, r
	if e.open -= len(r.indexes); e.open > 0 {
		return
	}
	if e.acked != nil {
		e.acked(e.nodes, e.err())
	}
	close(e.finished)
	fw.maybeReleaseLease(e)
}

// maybeReleaseLease gives a turn back that nobody wants.
func (fw *forwarder) maybeReleaseLease(e *forwardedCall) {
	if !e.isCanceled || e.open > 0 || e.lastAnswer.err != nil {
		return
	}
	if t, err := fw.store.tableAt(e.Table, e.Epoch); err == nil {
		back := newForwardedCall(t, operation{Kind: opReleaseLease, Lease: e.lastRequest.number}, e.ws...)
		back.deadline = fw.now.Add(leaseDuration)
		fw.begin(&forwardedRequest{call: back, indexes: e.lastRequest.indexes, versionsBefore: e.lastRequest.versionsBefore, home: e.lastRequest.home})
	}
}

// tick sends again what may be lost, and gives up homes that are gone or say nothing.
func (fw *forwarder) tick() {
	for _, r := range fw.inFlight() {
		isOver := fw.stopped || !fw.members.isReachable(r.home) || !fw.now.Before(r.call.deadline)
		switch {
		case r.home == fw.cfg.Actor: // it always answers
		case isOver && r.call.writes():
			fw.complete(r, answer{err: errUnanswered})
		case isOver:
			fw.complete(r, answer{err: errNotHome})
		case !fw.now.Before(r.resendAt):
			fw.sendRequest(r)
		}
	}
	parked := fw.parked
	fw.parked = nil
	for _, r := range parked {
		fw.route(r, nil)
	}
}

func (fw *forwarder) inFlight() []*forwardedRequest { return inOrder(fw.requests) }
