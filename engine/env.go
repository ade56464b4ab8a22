package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// env is what all parts of the engine stand on: the configuration, the data, the time of the step under way, and what it wants done. Readers and writers
// use the first group without asking the step; frozen they read under the lock of a write's partitions.
type env struct {
	cfg     Config
	codec   codec
	store   *store
	journal *journal
	loader  *loader
	// published is what readers and writers may know of the cluster.
	published atomic.Pointer[clusterView]
	// frozen says that this node goes down and takes nothing any more.
	frozen atomic.Bool

	// now is the time of the step, and wall what the wall clock showed then.
	now, wall    time.Time
	started      time.Time
	lastTick     time.Time
	nextHello    time.Time
	lastActivity time.Time // when something happened last; see rest
	leaving      *leaving
	// stopped says that this incarnation is over: another live node has its name, or the others have closed it.
	stopped bool
	out     []Effect
	// reissued is what the last step made again, reaped the deletes that it ended, and packed whether it has set aside what there was.
	reissued    []Reissued
	reaped      []Reaped
	didSetAside bool
	// moved are the tables that the last step found moved to another epoch.
	moved []Moved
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

// stamp is the date that records and writes carry. It is never used to measure time: that is what now is for.
func (en *env) stamp() clock.Timestamp { return clock.TimestampOf(en.cfg.Now()) }

func (en *env) unixMilli() uint64 { return uint64(en.cfg.Now().UnixMilli()) }

// time is the cluster's time now. Safe for concurrent use.
func (en *env) time() replica.Instant {
	last := en.store.clusterClock.last.Load()
	return replica.InstantOf(last.time + en.cfg.Now().Sub(last.at).Milliseconds())
}

// everyPartition lists the replicated partitions, catalogue first, then by table and index.
func (en *env) everyPartition() []*partition {
	tables := en.store.sortedTables()
	out := append(make([]*partition, 0, 1+len(tables)*Partitions), en.store.catalogue)
	for _, t := range tables {
		if !t.options.Local {
			out = append(out, t.parts[:]...)
		}
	}
	return out
}

// isFrozen says whether a partition takes nothing any more. The catalogue does to the end: it says who else restarts.
func (en *env) isFrozen(p *partition) bool { return en.frozen.Load() && p != en.store.catalogue }

// memo remembers the last result of a pure function whose argument seldom changes. Its zero value is
// empty. Safe for concurrent use.
type memo[K comparable, V any] struct {
	last atomic.Pointer[memoed[K, V]]
}

type memoed[K comparable, V any] struct {
	key   K
	value V
}

// of returns what compute does, which must depend on key alone.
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
