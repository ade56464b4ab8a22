package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// env is the environment that all components of the Core embed: the shared state, the time of the
// current step, and its pending effects. It belongs to the step, and so does every type that embeds it.
type env struct {
	// shared is not embedded, because the compiler would then generate a wrapper of each of its methods for every component.
	shared *sharedState

	process *processState
	// runAll calls do for 0 to n-1, and returns when all calls have. A running engine makes them
	// concurrently, and a simulation in order.
	runAll func(n int, do func(i int))
	// maySend is boot.isSendable.
	maySend func(frameKind) bool
	// now is the time of the current step, and wall the reading of the wall clock at its start.
	now, wall    time.Time
	started      time.Time
	lastTick     time.Time
	nextHello    time.Time
	lastActivity time.Time // see idleFor
	leaving      *leaving
	// announcedMemory is the state of this node's memory that its hellos report.
	announcedMemory memoryState
	// stopped is set once this incarnation has ended, for example because another node has its name
	// or the others have finalized its actor.
	stopped bool
	out     []Effect
	// These record, for the Driver, what the last step did: the mutations that it reissued, the
	// tombstones that it reaped, and whether it set a standalone node's data aside.
	reissued    []Reissued
	reaped      []Reaped
	didSetAside bool
	// moved lists the tables that the last step found to have moved to another epoch.
	moved []Moved
}

func runInOrder(n int, do func(i int)) {
	for i := range n {
		do(i)
	}
}

func runConcurrently(n int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { do(i) })
	}
	wg.Wait()
}

func (en *env) do(e Effect) { en.out = append(en.out, e) }

func (en *env) send(to clock.Actor, lane int, frame []byte) {
	if en.maySend(frameKind(frame[1])) {
		en.do(Transmit{To: to.String(), Lane: lane, Payload: frame})
	}
}

// memo caches the last result of a pure function whose argument rarely changes. The zero value is
// ready. Safe for concurrent use.
type memo[K comparable, V any] struct {
	last atomic.Pointer[memoed[K, V]]
}

type memoed[K comparable, V any] struct {
	key   K
	value V
}

// of returns the result of compute, which must depend only on key.
func (m *memo[K, V]) of(key K, compute func() V) V {
	if last := m.last.Load(); last != nil && last.key == key {
		return last.value
	}
	next := &memoed[K, V]{key: key, value: compute()}
	m.last.Store(next)
	return next.value
}

func orDefault[T comparable](v, d T) T {
	var zero T
	if v == zero {
		return d
	}
	return v
}

// inOrder returns the values of m sorted by key, which keeps simulations deterministic.
func inOrder[K cmp.Ordered, V any](m map[K]V) (out []V) {
	if len(m) == 0 {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}
