package sim

import (
	"container/heap"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

const (
	ms = time.Millisecond
	// timeLimit ends a simulation that makes no progress.
	doomsday = 5 * time.Minute
)

// world is a discrete-event simulator with a virtual clock. Clients and fault injectors are actors:
// coroutines that block like real goroutines, but of which only one runs at a time.
type world struct {
	rand   *rand.Rand
	now    time.Duration
	agenda agenda
	actors []*actor
	acting *actor
	// seq orders events that happen at the same virtual time.
	moments int64

	net   network
	nodes []*node
	// ledTerms records the terms that have had a leader.
	reigns map[reign]bool
	// afterWrite, if not nil, is called whenever a node's disk has written a batch.
	afterWrite func(*node)

	trace  io.Writer
	hash   uint64
	counts map[string]int
	err    error
}

type reign struct {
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
	w := &world{rand: rand.New(rand.NewPCG(seed, 0)), trace: trace, counts: map[string]int{}, reigns: map[reign]bool{}}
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
	defer w.rescue()
	for a := w.spawn(main); !a.isDone && w.err == nil; {
		e := heap.Pop(&w.agenda).(*event)
		w.now = e.at
		e.do()
		if w.now > doomsday {
			w.fail("the cluster gets nowhere")
		}
	}
}

// recoverPanic turns a panic into a violation, so that it is reported with its seed.
func (w *world) rescue() {
	if cause := recover(); cause != nil && cause != (worldEnded{}) {
		w.fail("panic: %v\n%s", cause, debug.Stack())
	}
}

func (w *world) spawn(do func()) *actor {
	a := &actor{}
	a.resume, a.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer w.rescue()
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
func (w *world) within(d time.Duration, holds func() bool) bool {
	for end := w.now + d; !holds(); w.sleep(50 * ms) {
		if w.now >= end {
			return false
		}
	}
	return true
}

func (w *world) join(actors ...*actor) {
	for _, a := range actors {
		w.within(doomsday, func() bool { return a.isDone })
	}
}

func (w *world) after(d time.Duration, do func()) {
	heap.Push(&w.agenda, &event{w.now + d, w.moment(), do})
}

func (w *world) moment() int64 {
	w.moments++
	return w.moments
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

func (w *world) say(format string, args ...any) {
	if w.trace != nil {
		_, _ = fmt.Fprintf(w.trace, "%10.4f %s\n", w.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

type event struct {
	at     time.Duration
	moment int64
	do     func()
}

// eventQueue is a min-heap of events.
type agenda []*event

func (a agenda) Len() int      { return len(a) }
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(e any)   { *a = append(*a, e.(*event)) }

func (a agenda) Less(i, j int) bool {
	return a[i].at < a[j].at || a[i].at == a[j].at && a[i].moment < a[j].moment
}

func (a *agenda) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}
