package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// needsHome reports whether writes must be decided by the homes of their keys.
func (t *table) needsHome(ws []replica.Write, op operation) bool {
	return op.Lease != 0 || (ws[0].If != nil || t.ordersAtHome()) && t.isReplicated()
}

// writeAtHome forwards writes to the homes of their keys, and waits for the answers.
func (e *Engine) writeAtHome(ctx context.Context, t *table, ws []replica.Write, op operation) (kv.Written, error) {
	if size := sizeOf(ws); len(ws) > 1 && size > maxHomeBytes {
		return kv.Written{}, &backend.BatchTooLargeError{Size: size, Limit: maxHomeBytes, Unit: "bytes in a table with order home"}
	}
	r := newForwardedCall(t, op, slices.Clone(ws)...)
	for i := range r.ws {
		r.ws[i].Value = slices.Clone(r.ws[i].Value) // the request may outlive the call
	}
	if err := e.forward(ctx, r); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	return e.outcome(ctx, t, r)
}

// unknownOutcome is the result of writes that no home has answered. If err is ErrNotAcknowledged,
// the result has an empty element for each key, because callers index it.
func unknownOutcome(keys int, err error) kv.Written {
	if !errors.Is(err, kv.ErrNotAcknowledged) {
		return kv.Written{}
	}
	return kv.Written{Previous: make([]kv.Entry, keys), Contexts: make([]string, keys)}
}

// forward submits a call and waits until it is finished. It fails only if ctx ends or the engine
// closes first.
func (e *Engine) forward(ctx context.Context, r *forwardedCall) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ask the home of the key: %w", err)
	}
	if e.shared.frozen.Load() {
		return kv.ErrClosed // the step may not run again, and the client would be left in doubt
	}
	if t, err := e.shared.store.table(r.Table); err == nil {
		if err := e.loadForWrites(ctx, t, r.ws); err != nil {
			return err
		}
	}
	r.user = caller.User(ctx)
	e.post(r)
	why := kv.ErrClosed
	select {
	case <-r.finished:
		return nil
	case <-ctx.Done():
		why = e.interruption(ctx)
	case <-e.ctx.Done():
	}
	select {
	case <-r.finished: // it finished at the same time
		return nil
	default:
	}
	if r.writes() {
		e.post(cancelCall{r})
		return fmt.Errorf("%w: %w", errUnanswered, why)
	}
	return fmt.Errorf("ask the home of the key: %w", why)
}

// outcome builds the client's result for a finished call.
func (e *Engine) outcome(ctx context.Context, t *table, r *forwardedCall) (out kv.Written, err error) {
	if err = r.err(); !slices.ContainsFunc(r.done, func(d replica.Written) bool { return d.Context != nil }) {
		return unknownOutcome(len(r.ws), err), err
	}
	out = e.describe(ctx, t, r.ws, r.done)
	e.keepDiscarded(t, r.ws, r.done)
	out.Acked = r.nodes
	return out, err
}

// err combines the errors of a finished call.
func (call *forwardedCall) err() error {
	var refused kv.RefusedKeysError
	var unconfirmed error
	for i, err := range call.errs {
		switch {
		case errors.Is(err, kv.ErrNotAcknowledged):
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
	// errUnanswered is the error of a write whose home has stopped answering. The write is never
	// resent to another home.
	errUnanswered = reword.As("not acknowledged: the home of the key has not answered; the write may have been applied: read before you repeat it", kv.ErrNotAcknowledged)
	errNoHome     = reword.As("the home of the key is not ready, or does not answer: nothing was written, try again", kv.ErrNotReady)
)

// forwarder sends the calls of this node's clients to the homes of their keys, and tracks the
// answers. See the overview in home.go.
type forwarder struct {
	piggyback

	home      *home
	persister *persister

	// requests holds the requests in flight, by number, from floor to last.
	requests    map[uint64]*forwardedRequest
	floor, last uint64
	// parked holds requests that found no home. They are retried at the next tick.
	parked []*forwardedRequest
}

// forwardedCall is one client call. It belongs to the step until finished is closed.
type forwardedCall struct {
	operation

	ws []replica.Write
	// independent lets each write succeed or fail on its own.
	independent bool
	finished    chan struct{}
	// sent and acked are hooks for simulations, called for each request and at the end. They are
	// otherwise nil.
	sent  func(Ticket)
	acked func(nodes int, err error)

	// done and errs hold the outcome of each write. nodes is the smallest number of nodes that have
	// acknowledged any of the writes.
	done  []replica.Written
	errs  []error
	nodes int
	// lastAnswer is the most recent answer, and lastRequest the request that it answered.
	lastAnswer  answer
	lastRequest *forwardedRequest

	open       int // writes without an answer
	requests   []*forwardedRequest
	deadline   time.Time
	isCanceled bool
}

// forwardedRequest is the part of a call whose keys have the same home.
type forwardedRequest struct {
	call           *forwardedCall
	indexes        []int
	home           clock.Actor
	number         uint64
	isFinal        bool
	redirects      int                 // receivers tried since the request was last parked
	versionsBefore [][]replica.Version // the local versions of the keys when it was created
	began          time.Time
	resend         resendTimer
	local          *request // set if this node is the home
}

// cancelCall says that a call's client has stopped waiting, or no longer needs the lease that it
// acquired.
type cancelCall struct{ call *forwardedCall }

func newForwarder() forwarder { return forwarder{requests: map[uint64]*forwardedRequest{}} }

func newForwardedCall(t *table, op operation, ws ...replica.Write) *forwardedCall {
	op.Table, op.Epoch = t.name, t.epoch
	return &forwardedCall{operation: op, ws: ws, finished: make(chan struct{}), done: make([]replica.Written, len(ws)), errs: make([]error, len(ws)), open: len(ws)}
}

// apply implements Input. It starts the call.
func (call *forwardedCall) apply(c *Core) {
	if call.deadline = c.now.Add(c.shared.cfg.AckTimeout + handoffTimeout); call.batch != nil {
		call.deadline = c.now.Add(call.timeout)
	}
	all := &forwardedRequest{call: call, indexes: make([]int, len(call.ws))}
	for i := range all.indexes {
		all.indexes[i] = i
	}
	c.forwarder.route(all, nil)
}

// apply implements Input. It stops the call's undecided writes as far as this node can. If they
// were applied later, they could overwrite what the client writes next.
func (g cancelCall) apply(c *Core) {
	e := g.call
	if e.Kind == opAcquireLease {
		e.isCanceled = true
		c.forwarder.maybeReleaseLease(e)
		return
	}
	if e.acked != nil {
		return // a simulation keeps waiting
	}
	e.deadline = c.now
	for _, r := range e.requests {
		if c.forwarder.complete(r, answer{err: errUnanswered}); r.local != nil {
			r.local.isCanceled = true
		}
	}
}

// route groups undecided writes by home, and sends them. It uses the homes that the last receiver
// named, if any, and otherwise this node's view.
func (fw *forwarder) route(was *forwardedRequest, named []clock.Actor) {
	e := was.call
	t, err := fw.shared.store.tableAt(e.Table, e.Epoch)
	switch {
	case fw.stopped || fw.shared.frozen.Load():
		err = kv.ErrClosed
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

// redirect picks the next target for a request whose receiver has named another node as the home.
// Normally that is the named node, which may redirect the request again. Forcing it to decide would
// give a key two homes whenever two members become ready in quick succession. If this node cannot
// reach the named node, the request goes back to the previous receiver with isFinal set, which
// makes that one decide it.
func (fw *forwarder) redirect(was *forwardedRequest, named clock.Actor) (home clock.Actor, isFinal bool) {
	if fw.canForwardTo(named) {
		return named, false
	}
	return was.home, true
}

// canForwardTo reports whether a request can be redirected to the member a. It does not require a
// to be ready, because the hello that says so may still be on its way.
func (fw *forwarder) canForwardTo(a clock.Actor) bool {
	if p := fw.members.peers[a]; p != nil {
		return p.isResponsive() && fw.members.boot.awaits(p)
	}
	return a == fw.shared.cfg.Actor && fw.members.mayBeHome()
}

func (fw *forwarder) begin(r *forwardedRequest) {
	fw.last++
	r.number, r.began, fw.requests[fw.last] = fw.last, fw.now, r
	r.call.requests = append(r.call.requests, r)
	if r.call.sent != nil {
		r.call.sent(Ticket{fw.shared.cfg.Actor, r.number})
	}
	if r.home != fw.shared.cfg.Actor {
		fw.sendRequest(r)
		return
	}
	r.local = &request{
		operation: r.call.operation, Ticket: Ticket{r.home, r.number}, ws: r.writes(), isFinal: r.isFinal,
		reply: func(a answer) { fw.complete(r, a) },
	}
	r.local.timeout = r.call.deadline.Sub(fw.now)
	fw.home.admit(r.local)
}

func (r *forwardedRequest) writes() []replica.Write {
	ws := make([]replica.Write, len(r.indexes))
	for i, index := range r.indexes {
		ws[i] = r.call.ws[index]
	}
	return ws
}

// sendRequest sends a request with this node's versions of its keys.
func (fw *forwarder) sendRequest(r *forwardedRequest) {
	e, ws := r.call, r.writes()
	f := requestFrame{
		Number: r.number, Floor: fw.floor, Retirements: fw.retirement.digest, View: fw.members.homesView(fw.shared.store.isPerSite(e.Table)),
		Final: r.isFinal, Operation: e.operation,
	}
	for i, w := range ws {
		f.Writes = append(f.Writes, sendWrite(w, r.versionsBefore[i]))
	}
	if p := fw.members.peers[r.home]; p != nil {
		p.reachability.expect(fw.now)
	}
	if e.batch != nil {
		fw.transmitRequest(r, frameBatch, batchFrame{Request: f, Timeout: e.deadline.Sub(fw.now), Batch: *e.batch})
		return
	}
	f.Objects = fw.pack(e.Table, e.Epoch, keysOf(ws), r.home)
	if edits := sendEdits(ws); edits != nil {
		kind, request := editRequest(f, edits)
		fw.transmitRequest(r, kind, request)
		return
	}
	fw.transmitRequest(r, frameRequest, f)
}

func (fw *forwarder) transmitRequest(r *forwardedRequest, kind frameKind, msg any) {
	kind, msg = fw.shared.forUser(r.call.user, kind, msg)
	r.resend = newResendTimer(fw.now, fw.transmit(r.home, kind, msg), resendAfter+fw.members.answerDelay(r.home))
}

// onAnswer merges the home's versions before the client gets the answer.
func (fw *forwarder) onAnswer(from clock.Actor, f answerFrame) error {
	r := fw.requests[f.Number]
	if r == nil || r.home != from {
		return nil
	}
	a, err := f.answer(r.versionsBefore)
	if err != nil {
		return err
	}
	if a.err == nil && !r.call.isAnsweredBy(a) {
		return fmt.Errorf("%w: an answer without what was written", errFrame)
	}
	if a.err == nil && len(f.Objects) > 0 && fw.isFrozenRedisTable(r.call.Table) {
		return nil // the objects would be dropped, so the client could not read its own write
	}
	if joined, err := fw.join(from, f.Retirements, f.Objects); !joined {
		return err
	}
	fw.complete(r, a)
	return nil
}

// isAnsweredBy reports whether a successful answer has everything that the call needs.
func (call *forwardedCall) isAnsweredBy(a answer) bool {
	if call.batch != nil {
		return a.result != nil && a.result.IsValidFor(call.batch)
	}
	return a.done != nil || !call.writes()
}

// onHomeShutdown reroutes the requests that a home that is shutting down has not decided.
func (fw *forwarder) onHomeShutdown(from clock.Actor, f homeShutdownFrame) error {
	fw.members.peers[from].hello.Leaving = true
	for _, r := range fw.inFlight() {
		if r.home == from && r.number >= f.Floor && !slices.Contains(f.Decided, r.number) {
			fw.complete(r, answer{err: errNotHome})
		}
	}
	return nil
}

// complete finishes, redirects or parks a request, according to its answer.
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
	case len(a.homes) > 0 && r.call.Kind == opAcquireLease && fw.now.Sub(r.began) > leaseDuration:
		// It has spent its time in the old home's queue. The update starts again with a new deadline.
		fw.finish(r, answer{err: errBusy})
	case len(a.homes) > 0 && r.redirects <= len(fw.members.sorted)+1: // the bound breaks redirect loops
		fw.route(r, a.homes)
	default:
		r.redirects, fw.parked = 0, append(fw.parked, r)
	}
}

// finishWhenDurable finishes a request. If the table is durable, it first waits until the home's
// write is on the local disk too.
func (fw *forwarder) finishWhenDurable(r *forwardedRequest, a answer) {
	t, err := fw.shared.store.tableAt(r.call.Table, r.call.Epoch)
	if err != nil || a.err != nil || r.home == fw.shared.cfg.Actor || !r.call.writes() || !t.parts[0].isPersistent() || t.parts[0].isLazySync() {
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

// maybeReleaseLease releases a lease that was acquired for a canceled call.
func (fw *forwarder) maybeReleaseLease(e *forwardedCall) {
	if !e.isCanceled || e.open > 0 || e.lastAnswer.err != nil {
		return
	}
	if t, err := fw.shared.store.tableAt(e.Table, e.Epoch); err == nil {
		back := newForwardedCall(t, operation{Kind: opReleaseLease, Lease: e.lastRequest.number}, e.ws...)
		back.deadline = fw.now.Add(leaseDuration)
		fw.begin(&forwardedRequest{call: back, indexes: e.lastRequest.indexes, versionsBefore: e.lastRequest.versionsBefore, home: e.lastRequest.home})
	}
}

// tick resends requests that may be lost, gives up on homes that are gone or silent, and retries
// parked requests.
func (fw *forwarder) tick() {
	for _, r := range fw.inFlight() {
		fw.extend(r)
		isOver := fw.stopped || !fw.members.isReachable(r.home) || !fw.now.Before(r.call.deadline)
		switch {
		case r.home == fw.shared.cfg.Actor: // the local home always answers
		case isOver && r.call.writes():
			fw.complete(r, answer{err: errUnanswered})
		case isOver:
			fw.complete(r, answer{err: errNotHome})
		case r.resend.isDue(fw.now, fw.members.peers[r.home]):
			fw.sendRequest(r)
		}
	}
	parked := fw.parked
	fw.parked = nil
	for _, r := range parked {
		fw.route(r, nil)
	}
}

// extend moves the deadline of a write while its request or the answer is on a slow link, or its home waits for another
// member. A batch of Redis commands has told the home its own timeout.
func (fw *forwarder) extend(r *forwardedRequest) {
	home := fw.members.peers[r.home]
	mayExtend := r.call.writes() && r.call.batch == nil && fw.now.Sub(r.began) < maxProgressWait
	if home == nil || !mayExtend {
		return
	}
	if deadline := home.progress.inEitherDirection(fw.now).Add(fw.shared.cfg.AckTimeout); deadline.After(r.call.deadline) {
		r.call.deadline = deadline
	}
}

func (fw *forwarder) inFlight() []*forwardedRequest { return inOrder(fw.requests) }
