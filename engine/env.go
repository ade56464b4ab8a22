package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// env is the environment that all components of the Core embed: the configuration, the data, the
// time of the current step, and its pending effects. The first group of fields may also be used
// from client goroutines, which read frozen under the partition locks of their write. The rest
// belongs to the step.
type env struct {
	cfg     Config
	codec   codec
	store   *store
	journal *journal
	loader  *loader
	// notify passes an input to the step, from any other goroutine.
	notify   func(Input)
	userTags userTags
	// published is the latest snapshot of the membership, for client goroutines.
	published atomic.Pointer[clusterView]
	// firstRegistration is the dot with which this node has joined, until a member is known to have it.
	firstRegistration atomic.Pointer[clock.Dot]
	// publishedRoundTrips has the round-trip time to each peer, or is nil if none was measured.
	publishedRoundTrips atomic.Pointer[map[clock.Actor]time.Duration]
	// laggingSince has the time of the oldest write that each other site lacks, if any; see site_lag.go.
	laggingSince atomic.Pointer[map[string]time.Time]
	// frozen is set while the node shuts down and accepts no more data.
	frozen atomic.Bool
	// isCatchingUp is the result of repairs.hasLargeTransfer after the last step.
	isCatchingUp atomic.Bool
	// linkReport is nil unless links are missing.
	linkReport atomic.Pointer[linkReport]
	// unresolvedCounts is the latest snapshot of unresolvedKeys.counts, or nil.
	unresolvedCounts atomic.Pointer[unresolvedCounts]

	// runAll calls do for 0 to n-1, and returns when all calls have. A running engine makes them
	// concurrently, and a simulation in order.
	runAll func(n int, do func(i int))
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
	en.do(Transmit{To: to.String(), Lane: lane, Payload: frame})
}

func (en *env) report(events ...Event) {
	for _, e := range events {
		en.cfg.Events(e)
	}
}

// stamp returns the timestamp for records and writes. It must not be used to measure intervals; use
// now for that.
func (en *env) stamp() clock.Timestamp { return clock.TimestampOf(en.cfg.Now()) }

func (en *env) unixMilli() uint64 { return uint64(en.cfg.Now().UnixMilli()) }

// time returns the current cluster time. Safe for concurrent use.
func (en *env) time() replica.Instant {
	last := en.store.clusterClock.last.Load()
	fraction := time.Duration(last.at.Nanosecond()) % time.Millisecond // which last.time has dropped
	return replica.InstantOf(last.time + (fraction + en.cfg.Now().Sub(last.at)).Milliseconds())
}

// everyPartition lists the replicated partitions: the catalogue first, then by table and index.
func (en *env) everyPartition() []*partition {
	tables := en.store.allTables()
	out := append(make([]*partition, 0, 1+len(tables)*Partitions), en.store.catalogue)
	for _, t := range tables {
		if t.isReplicated() {
			out = append(out, t.parts[:]...)
		}
	}
	return out
}

// isFrozen reports whether a partition accepts no more data. The catalogue never freezes, because
// it tells who else is restarting.
func (en *env) isFrozen(p *partition) bool { return en.frozen.Load() && p != en.store.catalogue }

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
