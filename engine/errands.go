package engine

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

var (
	// errUnanswered is about a write whose home has fallen silent. Nobody repeats it at another one.
	errUnanswered error = &wordedError{
		"not acknowledged: the home of the key has not answered; the write may have been applied: read before you repeat it",
		[]error{ErrNotAcknowledged},
	}
	errNoHome error = &wordedError{"the home of the key is not ready, or does not answer: nothing was written, try again", []error{ErrNotReady}}
)

// errands are what clients of this node wait for at the homes of their keys.
type errands struct {
	courier

	home   *home
	keeper *keeper

	// trips are under way, by their numbers: from floor to last.
	trips       map[uint64]*trip
	floor, last uint64
	// parked found no home, and try again with the next tick.
	parked []*trip
}

// errand is one call of a client. It belongs to the step until over is closed.
type errand struct {
	task

	ws []replica.Write
	// singly lets each write hold or fail by itself.
	singly bool
	over   chan struct{}
	// sent is told of each request, and acked of the end, in simulations; else they are nil.
	sent  func(Ticket)
	acked func(nodes int, err error)

	// done and errs are what has come of each write; nodes is how many have all at least.
	done  []replica.Written
	errs  []error
	nodes int
	// last is the last answer, and trip what it has answered.
	last answer
	trip *trip

	open      int // writes without an answer
	begun     []*trip
	deadline  time.Time
	isGivenUp bool
}

// trip is those writes of an errand that go to one home.
type trip struct {
	errand  *errand
	places  []int
	home    clock.Actor
	number  uint64
	isFinal bool
	passes  int                 // how many were asked since the last tick that found no home
	had     [][]replica.Version // of the keys, when it began
	again   time.Time
	here    *request // where this node is the home
}

// giveUp says that the client of an errand waits no longer, or has no use for the turn that it has.
type giveUp struct{ errand *errand }

func newErrands() errands { return errands{trips: map[uint64]*trip{}} }

func newErrand(t *table, what task, ws ...replica.Write) *errand {
	what.Table, what.Epoch = t.name, t.epoch
	return &errand{task: what, ws: ws, over: make(chan struct{}), done: make([]replica.Written, len(ws)), errs: make([]error, len(ws)), open: len(ws)}
}

// apply implements Input.
func (e *errand) apply(c *Core) {
	e.deadline = c.now.Add(c.cfg.AckTimeout + canvassPatience)
	all := &trip{errand: e, places: make([]int, len(e.ws))}
	for i := range all.places {
		all.places[i] = i
	}
	c.errands.route(all, nil)
}

// apply implements Input. What is not written yet stays so, as far as this node can see to that: it
// would replace what the client writes next.
func (g giveUp) apply(c *Core) {
	e := g.errand
	if e.Verb == verbTakeTurn {
		e.isGivenUp = true
		c.errands.maybeEndTurn(e)
		return
	}
	if e.acked != nil {
		return // a simulation waits on
	}
	e.deadline = c.now
	for _, r := range e.begun {
		if c.errands.answered(r, answer{err: errUnanswered}); r.here != nil {
			r.here.isGivenUp = true
		}
	}
}

// route sends writes that nobody has decided to their homes: those that the last receiver has
// named, or else those that this node sees.
func (s *errands) route(was *trip, named []clock.Actor) {
	e := was.errand
	t, err := s.space.tableAt(e.Table, e.Epoch)
	switch {
	case s.stopped || s.frozen.Load():
		err = ErrClosed
	case !s.now.Before(e.deadline):
		err = errNoHome
	}
	if err != nil {
		s.end(was, answer{err: err})
		return
	}
	var trips []*trip
	for i, place := range was.places {
		home, isFinal := s.members.homeOf(t, e.ws[place].Key), false
		if named != nil {
			home, isFinal = s.passOn(was, named[i])
		}
		at := slices.IndexFunc(trips, func(r *trip) bool { return r.home == home })
		if at < 0 || e.singly {
			at, trips = len(trips), append(trips, &trip{errand: e, home: home, passes: was.passes + 1})
		}
		r, key := trips[at], e.ws[place].Key
		r.isFinal = r.isFinal || isFinal
		r.places, r.had = append(r.places, place), append(r.had, t.partition(key).versions(key))
	}
	for _, r := range trips {
		s.begin(r)
	}
}

// passOn says where a request goes whose receiver has named another home. That one may name a third:
// were it to decide, there would be two homes whenever two members become ready in a row. Only where
// this node cannot reach the home does the receiver decide in its place.
func (s *errands) passOn(was *trip, named clock.Actor) (home clock.Actor, isFinal bool) {
	if s.mayAsk(named) {
		return named, false
	}
	return was.home, true
}

// mayAsk says whether a request can be passed on to somebody, who may not have said yet that it is
// ready, or that it is no loner any more.
func (s *errands) mayAsk(a clock.Actor) bool {
	if p := s.members.peers[a]; p != nil {
		return p.listens() && s.members.boot.awaits(p)
	}
	return a == s.cfg.Actor && s.members.mayBeHome()
}

func (s *errands) begin(r *trip) {
	s.last++
	r.number, s.trips[s.last] = s.last, r
	r.errand.begun = append(r.errand.begun, r)
	if r.errand.sent != nil {
		r.errand.sent(Ticket{s.cfg.Actor, r.number})
	}
	if r.home != s.cfg.Actor {
		s.ask(r)
		return
	}
	r.here = &request{
		task: r.errand.task, Ticket: Ticket{r.home, r.number}, ws: r.writes(), isFinal: r.isFinal,
		tell: func(a answer) { s.answered(r, a) },
	}
	s.home.admit(r.here)
}

func (r *trip) writes() []replica.Write {
	ws := make([]replica.Write, len(r.places))
	for i, place := range r.places {
		ws[i] = r.errand.ws[place]
	}
	return ws
}

// ask sends a request, with what this node has of its keys.
func (s *errands) ask(r *trip) {
	e, ws := r.errand, r.writes()
	f := requestFrame{
		Number: r.number, Floor: s.floor, Seals: s.closing.digest, View: s.members.homesView(), Final: r.isFinal, Task: e.task,
		Objects: s.pack(e.Table, e.Epoch, keysOf(ws), r.home),
	}
	for i, w := range ws {
		f.Writes = append(f.Writes, sendWrite(w, r.had[i]))
	}
	if p := s.members.peers[r.home]; p != nil {
		p.hearing.expect(s.now)
	}
	r.again = s.now.Add(resendAfter + s.carry(r.home, frameRequest, f))
}

// onAnswer joins what the home has before the client hears of it.
func (s *errands) onAnswer(from clock.Actor, f answerFrame) error {
	r := s.trips[f.Number]
	if r == nil || r.home != from {
		return nil
	}
	a, err := f.answer(r.had)
	if err != nil {
		return err
	}
	if a.err == nil && a.done == nil && r.errand.writes() {
		return fmt.Errorf("%w: an answer without what was written", errFrame)
	}
	if joined, err := s.join(from, f.Seals, f.Objects); !joined {
		return err
	}
	s.answered(r, a)
	return nil
}

// onFarewell takes elsewhere what a home that goes down has not decided.
func (s *errands) onFarewell(from clock.Actor, f farewellFrame) error {
	s.members.peers[from].hello.Leaving = true
	for _, r := range s.underWay() {
		if r.home == from && r.number >= f.Floor && !slices.Contains(f.Decided, r.number) {
			s.answered(r, answer{err: errMoved})
		}
	}
	return nil
}

func (s *errands) answered(r *trip, a answer) {
	if s.trips[r.number] != r {
		return
	}
	delete(s.trips, r.number)
	for s.floor <= s.last && s.trips[s.floor] == nil {
		s.floor++
	}
	switch {
	case !errors.Is(a.err, errMoved) || r.errand.Verb == verbEndTurn:
		s.endWhenKept(r, a)
	case len(a.homes) > 0 && r.passes <= len(s.members.sorted)+1: // else they name each other
		s.route(r, a.homes)
	default:
		r.passes, s.parked = 0, append(s.parked, r)
	}
}

// endWhenKept tells the client, once what the home has written is on disc here too if it is to be.
func (s *errands) endWhenKept(r *trip, a answer) {
	t, err := s.space.tableAt(r.errand.Table, r.errand.Epoch)
	if err != nil || a.err != nil || r.home == s.cfg.Actor || !r.errand.writes() || !t.parts[0].isKept() || t.parts[0].isLax() {
		s.end(r, a)
		return
	}
	s.keeper.afterwards(func(failed error) {
		a.err = unsaved(failed)
		s.end(r, a)
	})
}

func (s *errands) end(r *trip, a answer) {
	e := r.errand
	for i, place := range r.places {
		if e.errs[place] = a.err; a.done != nil {
			e.done[place] = a.done[i]
		}
	}
	if a.acked > 0 {
		e.nodes = min(cmp.Or(e.nodes, a.acked), a.acked)
	}
	e.last, e.trip = a, r
	if e.open -= len(r.places); e.open > 0 {
		return
	}
	if e.acked != nil {
		e.acked(e.nodes, e.err())
	}
	close(e.over)
	s.maybeEndTurn(e)
}

// maybeEndTurn gives a turn back that nobody wants.
func (s *errands) maybeEndTurn(e *errand) {
	if !e.isGivenUp || e.open > 0 || e.last.err != nil {
		return
	}
	if t, err := s.space.tableAt(e.Table, e.Epoch); err == nil {
		back := newErrand(t, task{Verb: verbEndTurn, Turn: e.trip.number}, e.ws...)
		back.deadline = s.now.Add(turnPatience)
		s.begin(&trip{errand: back, places: e.trip.places, had: e.trip.had, home: e.trip.home})
	}
}

// pursue sends again what may be lost, and gives up homes that are gone or say nothing.
func (s *errands) pursue() {
	for _, r := range s.underWay() {
		isOver := s.stopped || !s.members.answers(r.home) || !s.now.Before(r.errand.deadline)
		switch {
		case r.home == s.cfg.Actor: // it always answers
		case isOver && r.errand.writes():
			s.answered(r, answer{err: errUnanswered})
		case isOver:
			s.answered(r, answer{err: errMoved})
		case !s.now.Before(r.again):
			s.ask(r)
		}
	}
	parked := s.parked
	s.parked = nil
	for _, r := range parked {
		s.route(r, nil)
	}
}

func (s *errands) underWay() []*trip { return inOrder(s.trips) }

// inOrder returns the values by their keys, so that a simulation replays.
func inOrder[K cmp.Ordered, V any](m map[K]V) (out []V) {
	if len(m) == 0 {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}
