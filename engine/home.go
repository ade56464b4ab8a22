package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// Home nodes.
//
// Conditional writes, updates and increments depend on the current value of a key, so two nodes
// must not decide them at once. Each key has a home node, chosen by rendezvous hashing among the
// ready, reachable members, which decides them one after another in its step.
//
//   - The node that receives the call forwards it (home_forward.go) as a numbered request, and
//     resends it until it is answered. Request and answer carry each side's versions of the keys,
//     so the home has seen what the client has read, and the client can read its write afterwards.
//   - The home decides each request number once, and remembers the answer. If
//     it is not the home in its own view, it redirects the request.
//   - Before it first decides a key after a membership change, it reads that key from all peers
//     (home_handoff.go), which brings in whatever the previous home decided.
//   - It applies the write as its own, waits for the acknowledgement level, and answers.
//   - An update runs a function at the requester, so it takes two requests. The first acquires a
//     short lease on the key, behind which other requests queue, and the second writes
//     conditionally and releases it. Leases only save retries; the condition ensures correctness.
//
// There is no consensus on who the home is. Each node uses its own view of the membership, and
// while views differ, as in a network split, a key can have two homes. Their writes then become
// siblings like any concurrent writes. A table whose scope is the site has a home in each site on
// purpose (site_scope.go).
//
// A write is applied at most once. If its home stops answering, the client gets ErrNotAcknowledged
// and the request is never sent to another home, unless the first has confirmed that it will not
// decide it. A home that stops gracefully answers everything first (home_stop.go).

const (
	// maxRequestBytes bounds the undecided requests at a home. Each counts as requestBytes plus its
	// keys and values.
	maxRequestBytes = 64 << 20
	requestBytes    = 1 << 10
)

var (
	// errNotHome says that the receiver has not decided a request and never will, so it may be sent
	// elsewhere.
	errNotHome = errors.New("this node is not the key's home")
	errFull    = fmt.Errorf("%w: too many requests wait at the home of the key; nothing was written", kv.ErrOverloaded)
	errBusy    = fmt.Errorf("%w: the key is busy with other updates; nothing was written", kv.ErrOverloaded)
)

// home decides requests for the keys whose home is this node.
type home struct {
	piggyback

	ackTracker *ackTracker
	conflicts  *conflictManager
	forwarder  *forwarder

	requesters requesters
	handoff    handoffReads
	tables     tableHandoffs
	cleaner    redisCleaner
	large      largeQueue
	leases     leases
	// due holds the requests to consider at the end of the step. bytes is the size of all undecided
	// ones.
	due      []*request
	bytes    int
	isClosed bool
	// dueAtTick holds the batches that wait for the records of a merge; see redis_whole.go.
	dueAtTick []*request
	// stop is the graceful stop in progress, and bye its last step. Each is otherwise nil.
	stop *gracefulStop
	bye  *confirmedBye
	// observe is called before each decision; see Driver.WatchDecisions.
	observe func(*request) Observer
}

// Ticket identifies a request to a home within the cluster.
type Ticket struct {
	Asker  clock.Actor
	Number uint64
}

// request is an operation that a node, possibly this one, wants decided here.
type request struct {
	operation
	Ticket

	ws      []replica.Write
	isFinal bool
	reply   func(answer)

	arrived time.Time
	size    int
	// handoffRound is the round in which its keys were read from the peers, or 0.
	handoffRound uint64
	isDecided    bool
	// isCanceled is set once the requester has stopped waiting.
	isCanceled bool
	// largeWrite is set once its batch is known to change a large value.
	largeWrite *redis.LargeWriteError
}

// answer is the outcome of a request.
type answer struct {
	err error
	// homes accompanies errNotHome with the home of each key. It is nil if the receiver cannot
	// tell.
	homes []clock.Actor
	// done is nil if nothing was applied.
	done  []replica.Written
	acked int
	count int64
	// time is the cluster time at the home.
	time replica.Instant
	// result is that of a batch, and keys are those that it has used. size is the memory of both.
	result *redis.Result
	keys   []string
	size   int
}

func newHome() home {
	return home{
		requesters: requesters{by: map[clock.Actor]*requester{}}, handoff: handoffReads{open: map[uint64]*handoffRead{}}, leases: leases{},
		tables:  tableHandoffs{byTable: map[string]*tableHandoff{}},
		observe: func(*request) Observer { return noObserver{} },
	}
}

// key returns the request's first key.
func (r *request) key() tableKey { return tableKey{r.Table, r.Epoch, r.ws[0].Key} }

// admit queues a request, or refuses it if too many are waiting.
func (h *home) admit(r *request) {
	if int64(h.bytes) >= h.shared.budget(maxRequestBytes, requestsDivisor) && r.Lease == 0 {
		r.reply(answer{err: errFull})
		return
	}
	r.arrived, r.size = h.now, requestBytes+sizeOf(r.ws)
	if r.batch != nil {
		r.size += len(r.batch.Commands) + sizeOfWatches(r.batch.Watches)
	}
	h.bytes += r.size
	h.due = append(h.due, r)
}

// tick expires handoff reads, answers and leases.
func (h *home) tick() {
	h.handoff.tick()
	h.tables.tick()
	h.large.tick()
	h.requesters.prolongAwaited()
	h.requesters.expire()
	h.due, h.dueAtTick = append(h.due, h.dueAtTick...), nil
	h.due = append(h.due, h.leases.expire(h.now, h.members.isConnected, h.isLate)...)
	if h.stop != nil {
		h.stop.tick()
	}
	h.repeatBye()
}

// decideDue considers every due request, and those that were queued behind a lease that it
// releases.
func (h *home) decideDue() {
	if h.tables.isInUse() {
		h.handoff.noteView() // clients use a grant without asking the step
	}
	for h.large.advance(); len(h.due) > 0; h.large.advance() {
		due := h.due
		h.due = nil
		for _, r := range due {
			for key := r.key(); r != nil; r = h.leases.next(key) {
				h.consider(r)
			}
		}
	}
}

// consider decides a request, refuses it, or leaves it waiting for a lease or a handoff read.
func (h *home) consider(r *request) {
	t, err := h.shared.store.tableAt(r.Table, r.Epoch)
	if err != nil || t.isIncomplete() || !h.serves(t, r) || r.Kind == opReleaseLease || r.batch != nil && !t.hasSingleHome() {
		h.answerUnwritten(r, answer{err: errNotHome})
		return
	}
	homes := make([]clock.Actor, len(r.ws))
	for i, w := range r.ws {
		homes[i] = h.members.homeOf(t, w.Key)
	}
	isHome := !slices.ContainsFunc(homes, func(a clock.Actor) bool { return a != h.shared.cfg.Actor })
	switch {
	case !isHome && !r.isFinal:
		h.answerUnwritten(r, answer{err: errNotHome, homes: homes})
	case !isHome && h.leaving != nil:
		h.answerUnwritten(r, answer{err: errNotHome})
	case h.isLate(r) && t.hasSingleHome():
		h.answerUnwritten(r, answer{err: errBatchLate})
	case h.isLate(r):
		h.answerUnwritten(r, answer{err: errBusy})
	case h.leases.maybeQueue(r):
	case t.hasSingleHome():
		h.considerInTable(t, r)
	case h.handoff.isCurrent(t, r, isHome):
		h.decide(t, r)
	default:
		h.handoff.begin(t, r)
	}
}

// serves reports whether this node can decide r now.
func (h *home) serves(t *table, r *request) bool {
	isUp := h.members.boot.ready && !h.isClosed && !h.stopped && !h.shared.frozen.Load()
	servesOthers := t.isReplicated() && !h.isSelfStale()
	return isUp && !r.isCanceled && h.members.isConnected(r.Asker) && (servesOthers || r.Asker == h.shared.cfg.Actor)
}

// isLate reports whether a request has waited so long that too little time is left to get its write
// acknowledged.
func (h *home) isLate(r *request) bool {
	return h.timeToDecide(r) < 0
}

func (h *home) timeToDecide(r *request) time.Duration {
	if r.batch != nil {
		return r.timeout*3/4 - h.now.Sub(r.arrived)
	}
	return max(h.shared.cfg.AckTimeout/2, 2*handoffTimeout) - h.now.Sub(r.arrived)
}

func (h *home) decide(t *table, r *request) {
	a := answer{time: h.shared.time()}
	if r.Kind == opAcquireLease {
		h.leases.grant(r, h.now)
		h.answerUnwritten(r, a)
		return
	}
	observer := h.observe(r)
	a.err = h.write(t, r, &a)
	observer.Decided(a.err)
	switch {
	case errors.Is(a.err, replica.ErrBehind) && r.handoffRound == 0:
		h.handoff.begin(t, r)
	case a.err != nil || !r.writes():
		h.answerUnwritten(r, a)
	default:
		h.confirm(t, r, a, observer)
	}
}

// write applies a request.
func (h *home) write(t *table, r *request, a *answer) (err error) {
	if r.TTL > 0 {
		r.ws[0].Ends = h.shared.expiryAfter(r.TTL)
	}
	// A conditional write creates a new version even if the value is unchanged. Otherwise a second
	// write with the same condition would succeed too.
	r.ws[0].IsForced = r.ws[0].If != nil
	if t.isThreeWay() {
		withoutObstacles(r.ws)
	}
	ws := r.ws
	if !r.writes() { // an increment by 0 only reads the number
		ws = nil
	}
	mergesHere := r.Kind == opIncr && h.shared.store.mergesCountersAtHome(t)
	keepsCounts := (r.By != 0 || r.Lease != 0) && h.shared.store.keepsCounts(t)
	local := writeRequest{table: t, user: r.user, level: r.Level, policy: waiveObstacles, locks: t.partitionsOf(r.ws)}
	a.done, err = h.attemptInStep(local, ws, func() (err error) {
		if r.Kind == opIncr {
			a.count, err = h.countLocked(t, r, mergesHere, a.time)
		} else if r.Lease != 0 && t.isPerSite() {
			h.shared.overlookOtherSitesLocked(t, &r.ws[0], a.time)
		}
		if err == nil && keepsCounts {
			h.shared.addCountsLocked(t, &r.ws[0], r.By, a.time)
		}
		return err
	})
	return err
}

// confirm answers a request once enough members have its write.
func (h *home) confirm(t *table, r *request, a answer, observer Observer) {
	r.isDecided = true
	h.release(r)
	noticeConflicts(r.ws, a.done, func(key string) { h.conflicts.noticeConflict(t, key) })
	w := newWaiter(t, r.ws, a.done, r.Level, max(h.shared.cfg.AckTimeout-h.now.Sub(r.arrived), h.shared.cfg.AckTimeout/2))
	w.followsProgress = true
	w.done = func(acked int, err error) {
		observer.Confirmed(acked, err)
		a.acked, a.err = acked, err
		r.reply(a)
	}
	h.ackTracker.await(w)
}

// answerUnwritten answers a request that wrote nothing.
func (h *home) answerUnwritten(r *request, a answer) {
	h.release(r)
	r.reply(a)
}

// release frees a request's share of maxRequestBytes, and the lease that it names.
func (h *home) release(r *request) {
	h.bytes -= r.size
	h.leases.release(r)
}

// close stops deciding, and tells the members so that they can resend their requests elsewhere.
func (h *home) close() {
	h.tables.revokeAll()
	if h.isClosed || h.members.boot.standalone || !h.members.boot.ready {
		return
	}
	h.isClosed = true
	for _, p := range h.members.sorted {
		if !p.isStandalone() {
			h.transmit(p.actor, frameHomeShutdown, h.requesters.shutdownNotice(p.actor))
		}
	}
}

// homeOf returns the home of a key among the ready, connected members. It uses rendezvous hashing
// (Thaler and Ravishankar, 1996). Members without a partial view are preferred (member_links.go),
// and then, for a table on disk, those with a disk. Members that are stale for lack of memory are
// left out. Without any candidate it returns this node.
func (m *membership) homeOf(t *table, key string) clock.Actor {
	best := m.shared.cfg.Actor
	if !t.isReplicated() || m.boot.standalone {
		return best
	}
	seed, weight := homeSeed(t, key), uint64(0)
	vote := func(name string, actor clock.Actor, hasDisk bool, l *links) {
		w := xxh3.HashStringSeed(name, seed) >> 2
		if !l.isPartial(t.isPerSite()) {
			w |= 1 << 63
		}
		if hasDisk && t.options.Storage == kv.OnDisk {
			w |= 1 << 62
		}
		if w >= weight {
			best, weight = actor, w
		}
	}
	if m.mayBeHome() && !m.isSelfStale() {
		vote(m.shared.cfg.Name, m.shared.cfg.Actor, m.shared.store.hasDisk(), &m.links)
	}
	for _, p := range m.sorted {
		if m.isInScope(p, t.isPerSite()) && p.mayBeHome() && !p.hello.MemoryState.isStale() {
			vote(p.hello.Name, p.actor, p.hello.HasDisk, &p.links)
		}
	}
	return best
}

// homeSeed is equal for the keys that must have the same home.
func homeSeed(t *table, key string) uint64 {
	if t.hasSingleHome() {
		key = ""
	}
	return xxh3.HashStringSeed(key, xxh3.HashString(t.name))
}

func (m *membership) mayBeHome() bool { return m.boot.ready && m.leaving == nil }

// homesView returns a hash of everything that the choice of homes depends on, in the tables of one
// scope. It also changes if a member has left and come back, since its keys had other homes meanwhile.
func (m *membership) homesView(isPerSite bool) uint64 {
	view := m.generation
	if isPerSite {
		view = m.siteChanges.count
	}
	view += m.shared.store.scopeChanges.Load()
	add := func(facts ...bool) {
		for _, is := range facts {
			if view *= 3; is {
				view++
			}
		}
	}
	add(m.mayBeHome() && !m.isSelfStale(), m.shared.store.hasDisk(), m.boot.standalone)
	for _, p := range m.sorted {
		if m.isInScope(p, isPerSite) {
			add(p.mayBeHome() && !p.hello.MemoryState.isStale(), p.hello.HasDisk)
		}
	}
	return view
}

// leaseDuration is how long an update may keep other requests for its key waiting.
const leaseDuration = time.Second

// leases serializes the read-modify-write cycles on each key, so that each needs only one attempt.
// This is an optimization: correctness depends only on the condition of the write.
type leases map[tableKey]*lease

type lease struct {
	holder Ticket // zero between two holders
	until  time.Time
	queue  []*request
}

// grant gives the lease on a key to the requester.
func (ls leases) grant(r *request, now time.Time) {
	t := ls[r.key()]
	if t == nil {
		t = &lease{}
		ls[r.key()] = t
	}
	t.holder, t.until = r.Ticket, now.Add(leaseDuration)
}

// maybeQueue queues a request if another holds the lease on its key, and reports whether it did.
// Batches do not wait, and neither does a request whose own lease has expired.
func (ls leases) maybeQueue(r *request) bool {
	t := ls[r.key()]
	if t == nil || t.holder == (Ticket{}) || r.Lease != 0 || len(r.ws) > 1 {
		return false
	}
	t.queue = append(t.queue, r)
	return true
}

// release ends the lease that a request names.
func (ls leases) release(r *request) {
	if t := ls[r.key()]; t != nil && t.holder == (Ticket{r.Asker, r.Lease}) {
		t.holder = Ticket{}
	}
}

// next dequeues the first request for a key that is not leased. It returns nil if there is none.
func (ls leases) next(key tableKey) *request {
	t := ls[key]
	if t == nil || t.holder != (Ticket{}) {
		return nil
	}
	if len(t.queue) == 0 {
		delete(ls, key)
		return nil
	}
	return t.pop()
}

// expire ends the leases of slow or disconnected holders, and returns the requests that stop
// waiting.
func (ls leases) expire(now time.Time, isConnected func(clock.Actor) bool, isLate func(*request) bool) (out []*request) {
	for key, t := range ls {
		for len(t.queue) > 0 && isLate(t.queue[0]) {
			out = append(out, t.pop())
		}
		if !now.Before(t.until) || !isConnected(t.holder.Asker) {
			t.holder = Ticket{}
		}
		if r := ls.next(key); r != nil {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *request) int { return cmp.Or(a.Asker.Compare(b.Asker), cmp.Compare(a.Number, b.Number)) })
	return out
}

func (l *lease) pop() *request {
	r := l.queue[0]
	l.queue[0], l.queue = nil, l.queue[1:]
	return r
}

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
	// resend says when the answer may be sent again, and until is when it is dropped.
	resend        resendTimer
	until         time.Time
	retainedBytes int64
}

// awaitsAcks reports whether the request has been applied, and its answer waits for the members.
func (one *receivedRequest) awaitsAcks() bool { return one.isDecided && one.answer == nil }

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
		if one.answer, r.ws = sendAnswer(a, has), nil; r.batch != nil {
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
	if one.answer == nil || !one.resend.isDue(rs.now, rs.members.peers[one.Asker]) {
		return
	}
	f := *one.answer
	f.Number, f.Retirements, f.Objects = one.Number, rs.retirement.digest, rs.pack(one.Table, one.Epoch, one.keys, one.Asker)
	var transit time.Duration
	switch {
	case f.result != nil:
		transit = rs.transmit(one.Asker, frameBatchAnswer, batchAnswerFrame{Answer: f, Result: *f.result})
	case f.dots != nil:
		transit = rs.transmit(one.Asker, frameEditAnswer, editAnswerFrame{Answer: f, Dots: f.dots})
	default:
		transit = rs.transmit(one.Asker, frameAnswer, f)
	}
	one.resend = newResendTimer(rs.now, transit, 0)
}

// prolongAwaited keeps the requests whose acknowledgements are slow to come, and their requesters waiting.
func (rs *requesters) prolongAwaited() {
	for _, p := range rs.members.sorted {
		a := rs.by[p.actor]
		if a == nil {
			continue
		}
		for _, one := range a.requests {
			if one.awaitsAcks() && rs.now.Sub(one.arrived) >= rs.shared.cfg.AckTimeout/2 {
				one.until = rs.now.Add(answerRetention)
				rs.members.reportWaiting(p)
			}
		}
	}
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
