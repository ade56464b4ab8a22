package sim

import (
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	ms = time.Millisecond
	// timeLimit ends a simulation that makes no progress.
	timeLimit = 5 * time.Minute
)

// world is a discrete-event simulator with a virtual clock. Clients and fault injectors are actors:
// coroutines that block like real goroutines, but of which only one runs at a time.
type world struct {
	rand   *rand.Rand
	now    time.Duration
	events eventQueue
	actors []*actor
	acting *actor
	// seq orders events that happen at the same virtual time.
	seq int64

	net   network
	nodes []*node
	// sites gives the site of each node by name. It is nil in a cluster without sites.
	sites map[string]string
	// ledTerms records the terms that have had a leader.
	ledTerms map[leaderTerm]bool
	// afterWrite, if not nil, is called whenever a node's disk has written a batch.
	afterWrite func(*node)
	previous   previousTables

	trace  io.Writer
	hash   uint64
	counts map[string]int
	err    error
}

type leaderTerm struct {
	group shard.Group
	term  uint64
}

type actor struct {
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()
	isDone bool
}

// worldEnded is the panic value that unwinds an actor that is still blocked at the end.
type worldEnded struct{}

func newWorld(seed uint64, trace io.Writer) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 0)), trace: trace, counts: map[string]int{}, ledTerms: map[leaderTerm]bool{}}
	w.net = network{w: w, latency: ms}
	return w
}

// run processes events until main returns or a violation is found.
func (w *world) run(main func()) {
	defer func() {
		for _, w.acting = range w.actors {
			w.acting.stop()
		}
	}()
	defer w.recoverPanic()
	for a := w.spawn(main); !a.isDone && w.err == nil; {
		e := w.events.pop()
		w.now = e.at
		e.do()
		if w.now > timeLimit {
			w.fail("the cluster makes no progress")
		}
	}
}

// recoverPanic turns a panic into a violation, so that it is reported with its seed.
func (w *world) recoverPanic() {
	if cause := recover(); cause != nil && cause != (worldEnded{}) {
		w.fail("panic: %v\n%s", cause, debug.Stack())
	}
}

func (w *world) spawn(do func()) *actor {
	a := &actor{}
	a.resume, a.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer w.recoverPanic()
		a.yield = yield
		do()
		a.isDone = true
	})
	w.actors = append(w.actors, a)
	w.wake(a, 0)
	return a
}

func (w *world) wake(a *actor, after time.Duration) {
	w.after(after, func() {
		w.acting = a
		a.resume()
	})
}

// wait suspends the current actor until it is woken.
func (w *world) wait() {
	if !w.acting.yield(struct{}{}) {
		panic(worldEnded{})
	}
}

func (w *world) sleep(d time.Duration) {
	w.wake(w.acting, d)
	w.wait()
}

// within waits until cond is true, and reports whether that happened within d.
func (w *world) within(d time.Duration, cond func() bool) bool {
	for end := w.now + d; !cond(); w.sleep(50 * ms) {
		if w.now >= end {
			return false
		}
	}
	return true
}

func (w *world) join(actors ...*actor) {
	for _, a := range actors {
		w.within(timeLimit, func() bool { return a.isDone })
	}
}

func (w *world) after(d time.Duration, do func()) {
	w.events.push(event{w.now + d, w.nextSeq(), do})
}

func (w *world) nextSeq() int64 {
	w.seq++
	return w.seq
}

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(w.rand.Int64N(int64(d) + 1))
}

func (w *world) chance(p float64) bool { return p > 0 && w.rand.Float64() < p }

func pick[T any](w *world, from ...T) T { return from[w.rand.IntN(len(from))] }

func (w *world) fail(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf(format, args...)
	}
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		_, _ = fmt.Fprintf(w.trace, "%10.4f %s\n", w.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

type event struct {
	at  time.Duration
	seq int64
	do  func()
}

func (e *event) isBefore(other *event) bool {
	return e.at < other.at || e.at == other.at && e.seq < other.seq
}

// eventQueue is a min-heap of events. Package heap would allocate each of them.
type eventQueue []event

func (q *eventQueue) push(e event) {
	*q = append(*q, e)
	all, i := *q, len(*q)-1
	for ; i > 0 && e.isBefore(&all[(i-1)/2]); i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = e
}

func (q *eventQueue) pop() event {
	all, n, i := *q, len(*q)-1, 0
	first, last := all[0], all[n]
	for child := 1; child < n; i, child = child, 2*child+1 {
		if all[child+1].isBefore(&all[child]) {
			child++
		}
		if !all[child].isBefore(&last) {
			break
		}
		all[i] = all[child]
	}
	all[i], *q = last, all[:n]
	return first
}
