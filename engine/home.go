package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// What depends on the state of a key is decided at one member, its home, in that one's step. The
// members do not agree on who that is: each goes by whom it sees, and a home asks the others for a
// key before it decides for the first time (see canvassing). While they see different things there
// may be two homes. What both have decided then stands side by side, as any concurrent writes do.

const (
	// maxRequestBytes bounds the requests that wait at a home; each counts requestBytes besides its
	// keys and values.
	maxRequestBytes = 64 << 20
	requestBytes    = 1 << 10
)

var (
	// errNotHome says that the receiver has not decided a request, and never will.
	errNotHome = errors.New("the key is not at home here")
	errFull    = fmt.Errorf("%w: too many requests wait at the home of the key; nothing was written", ErrOverloaded)
	errBusy    = fmt.Errorf("%w: others keep the key busy; nothing was written", ErrOverloaded)
)

// home decides for the keys that are at home here.
type home struct {
	piggyback

	ackTracker *ackTracker
	conflicts  *conflictManager

	requesters requesters
	handoff    handoffReads
	leases     leases
	// due are the requests to look at when the step ends; bytes is the size of all undecided ones.
	due      []*request
	bytes    int
	isClosed bool
	// observe is told of each decision before it is taken; see Driver.WatchDecisions.
	observe func(*request) Observer
}

// Ticket names a request to a home in the whole cluster.
type Ticket struct {
	Asker  clock.Actor
	Number uint64
}

// request is what a node, this one too, wants decided here.
type request struct {
	operation
	Ticket

	ws      []replica.Write
	isFinal bool
	reply   func(answer)

	arrived time.Time
	size    int
	// handoffRound is the round in which the members were asked for its keys, 0 for none.
	handoffRound uint64
	isDecided    bool
	// isCanceled says that nobody waits for it any more.
	isCanceled bool
}

// answer is what has come of a request.
type answer struct {
	err error
	// homes are those of the keys, with errNotHome; nil when the receiver cannot tell.
	homes []clock.Actor
	// done is nil when nothing was applied.
	done  []replica.Written
	acked int
	count int64
	// time is the cluster's at the home.
	time replica.Instant
}

func newHome() home {
	return home{
		requesters: requesters{by: map[clock.Actor]*requester{}}, handoff: handoffReads{round: 1, open: map[uint64]*handoffRead{}}, leases: leases{},
		observe: func(*request) Observer { return noObserver{} },
	}
}

// key names the first key.
func (r *request) key() tableKey { return tableKey{r.Table, r.Epoch, r.ws[0].Key} }

// admit takes a request, if there is room for it.
func (h *home) admit(r *request) {
	if h.bytes >= maxRequestBytes && r.Lease == 0 {
		r.reply(answer{err: errFull})
		return
	}
	r.arrived, r.size = h.now, requestBytes+sizeOf(r.ws)
	h.bytes += r.size
	h.due = append(h.due, r)
}

// tick ends the waits that have lasted long enough.
func (h *home) tick() {
	h.handoff.tick()
	h.requesters.expire()
	h.due = append(h.due, h.leases.expire(h.now, h.members.isConnected, h.isLate)...)
}

// decideDue decides all that has nothing to wait for.
func (h *home) decideDue() {
	for len(h.due) > 0 {
		due := h.due
		h.due = nil
		for _, r := range due {
			for key := r.key(); r != nil; r = h.leases.next(key) {
				h.consider(r)
			}
		}
	}
}

// consider decides a request, refuses it, or lets it wait.
func (h *home) consider(r *request) {
	t, err := h.store.tableAt(r.Table, r.Epoch)
	if err != nil || !h.serves(t, r) || r.Kind == opReleaseLease {
		h.answerUnwritten(r, answer{err: errNotHome})
		return
	}
	homes := make([]clock.Actor, len(r.ws))
	for i, w := range r.ws {
		homes[i] = h.members.homeOf(t, w.Key)
	}
	isHome := !slices.ContainsFunc(homes, func(a clock.Actor) bool { return a != h.cfg.Actor })
	switch {
	case !isHome && !r.isFinal:
		h.answerUnwritten(r, answer{err: errNotHome, homes: homes})
	case !isHome && h.leaving != nil:
		h.answerUnwritten(r, answer{err: errNotHome})
	case h.isLate(r):
		h.answerUnwritten(r, answer{err: errBusy})
	case h.leases.maybeQueue(r):
	case h.handoff.isCurrent(t, r, isHome):
		h.decide(t, r)
	default:
		h.handoff.begin(t, r)
	}
}

// serves says whether this node can decide a request now.
func (h *home) serves(t *table, r *request) bool {
	isUp := h.members.boot.ready && !h.isClosed && !h.stopped && !h.frozen.Load()
	return isUp && !r.isCanceled && h.members.isConnected(r.Asker) && (!t.options.Local || r.Asker == h.cfg.Actor)
}

// isLate says whether a request has waited so long that there is little time to confirm it.
func (h *home) isLate(r *request) bool {
	return h.now.Sub(r.arrived) > max(h.cfg.AckTimeout/2, 2*handoffTimeout)
}

func (h *home) decide(t *table, r *request) {
	a := answer{time: h.time()}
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

// write applies a request. The step sends what waits in the backlog, so it must not wait for room.
func (h *home) write(t *table, r *request, a *answer) (err error) {
	if r.writes() {
		if err := h.admitWrites(t, r.ws, r.Level); err != nil {
			return err
		}
	}
	if r.TTL > 0 {
		r.ws[0].Ends = h.expiryAfter(r.TTL)
	}
	r.ws[0].Anew = r.ws[0].If != nil // or its condition would hold for the next writer too
	parts, isCounter := t.partitionsOf(r.ws), r.Kind == opIncr && h.store.isCounter(t)
	updateAll(parts, func() {
		if r.Kind == opIncr {
			a.count, err = h.countLocked(t, r, isCounter, a.time)
		}
		if err == nil && r.writes() {
			a.done, err = h.applyNowLocked(t, r.ws, parts)
		}
	})
	return err
}

// confirm answers once enough members have what was written.
func (h *home) confirm(t *table, r *request, a answer, observer Observer) {
	r.isDecided = true
	h.release(r)
	noticeConflicts(r.ws, a.done, func(key string) { h.conflicts.noticeConflict(t, key) })
	w := newWaiter(t, r.ws, a.done, r.Level, max(h.cfg.AckTimeout-h.now.Sub(r.arrived), h.cfg.AckTimeout/2))
	w.done = func(acked int, err error) {
		observer.Confirmed(acked, err)
		a.acked, a.err = acked, err
		r.reply(a)
	}
	h.ackTracker.await(w)
}

// answerUnwritten answers a request that has written nothing.
func (h *home) answerUnwritten(r *request, a answer) {
	h.release(r)
	r.reply(a)
}

// release gives back the room of a request, and the turn that it ends.
func (h *home) release(r *request) {
	h.bytes -= r.size
	h.leases.release(r)
}

// close decides nothing any more, and tells the members, so that they can ask elsewhere.
func (h *home) close() {
	if h.isClosed || h.members.boot.standalone || !h.store.understands(releaseFour) {
		return
	}
	h.isClosed = true
	for _, p := range h.members.sorted {
		if p.supportsHomes() {
			h.transmit(p.actor, frameHomeShutdown, h.requesters.shutdownNotice(p.actor))
		}
	}
}

// homeOf names the member that decides for a key, of those that are ready and connected (rendezvous
// hashing: Thaler, Ravishankar 1996). For a table on disc one with a disc goes before those
// without. Where there is nobody it is this node.
func (m *membership) homeOf(t *table, key string) clock.Actor {
	best := m.cfg.Actor
	if t.options.Local || m.boot.standalone {
		return best
	}
	index, weight := xxh3.HashStringSeed(key, xxh3.HashString(t.name)), uint64(0)
	vote := func(name string, actor clock.Actor, hasDisk bool) {
		w := xxh3.HashStringSeed(name, index) >> 1
		if hasDisk && t.options.Storage == OnDisk {
			w |= 1 << 63
		}
		if w >= weight {
			best, weight = actor, w
		}
	}
	if m.mayBeHome() {
		vote(m.cfg.Name, m.cfg.Actor, m.persists())
	}
	for _, p := range m.sorted {
		if p.mayBeHome() {
			vote(p.hello.Name, p.actor, p.hello.hasDisk())
		}
	}
	return best
}

func (m *membership) mayBeHome() bool { return m.boot.ready && m.leaving == nil }

// homesView changes whenever keys may have got other homes, or have had others meanwhile.
func (m *membership) homesView() uint64 {
	view := m.generation
	add := func(facts ...bool) {
		for _, is := range facts {
			if view *= 3; is {
				view++
			}
		}
	}
	add(m.mayBeHome(), m.persists(), m.boot.standalone)
	for _, p := range m.sorted {
		add(p.mayBeHome(), p.hello.hasDisk())
	}
	return view
}

// hasHomes says whether the keys of a table are decided elsewhere than where a client asks.
func (s *store) hasHomes(t *table) bool { return !t.options.Local && s.understands(releaseFour) }

// leaseDuration is how long others wait for somebody who updates a key.
const leaseDuration = time.Second

// leases let those who read a key in order to write it do so one after the other, so that each of
// them has to try once. They only save work: what holds is decided by the condition of the write.
type leases map[tableKey]*lease

type lease struct {
	holder Ticket // zero between two holders
	until  time.Time
	queue  []*request
}

// grant lets the others wait for the node that has asked.
func (ls leases) grant(r *request, now time.Time) {
	t := ls[r.key()]
	if t == nil {
		t = &lease{}
		ls[r.key()] = t
	}
	t.holder, t.until = r.Ticket, now.Add(leaseDuration)
}

// maybeQueue puts a request into the queue of its key, if it is somebody else's turn. Batches do not
// wait, nor does who has had a turn and was too slow for it.
func (ls leases) maybeQueue(r *request) bool {
	t := ls[r.key()]
	if t == nil || t.holder == (Ticket{}) || r.Lease != 0 || len(r.ws) > 1 {
		return false
	}
	t.queue = append(t.queue, r)
	return true
}

// release ends the turn that a request names.
func (ls leases) release(r *request) {
	if t := ls[r.key()]; t != nil && t.holder == (Ticket{r.Asker, r.Lease}) {
		t.holder = Ticket{}
	}
}

// next takes the first request out of the queue of a key that is free; nil when there is none.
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

// expire ends the turns of those who are slow or gone, and returns who waits no longer.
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
