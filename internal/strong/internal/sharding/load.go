package sharding

// Load.
//
// Each node counts the keys that its own clients read and write, whichever copy serves them, and keeps
// a sample of those keys. It publishes the counts in its inventory, and the load of a shard is the sum.

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// loadBuckets is the number of parts into which the window is divided, and loadSamples the number of
// keys that are sampled in each.
const loadBuckets, loadSamples = 12, 4

// note is what a node adds to its inventory.
type note struct {
	// numLost is the number of disks that the node knows to be lost, and no longer listens to.
	numLost int
	loads   []load
	// freeBytes is as in Environment, but rounded, so that the note rarely changes.
	freeBytes uint64
}

// roundFreeBytes rounds down to a multiple of 4 MiB, but not to 0, which means unknown.
func roundFreeBytes(n uint64) uint64 {
	if n == 0 {
		return 0
	}
	return max(n&^(4<<20-1), 1)
}

// load is what the clients of one node have asked of one shard within the window.
type load struct {
	id  shard.ID
	ops int64
	// median is the middle one of the sampled keys. It is empty unless the table limits its load.
	median string
}

func (n *note) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &n.numLost)
	c.Numbers(&n.freeBytes)
	codec.List(c, &n.loads, func(l *load, c *codec.Coder) {
		codec.Number(c, &l.id)
		codec.Number(c, &l.ops)
		codec.Bytes(c, &l.median)
	})
}

// meter counts the operations on one shard. It is safe for concurrent use.
type meter struct {
	mu sync.Mutex // guards the fields below
	// buckets is a ring. The current one is that of the period.
	buckets [loadBuckets]bucket
	period  int64
}

type bucket struct {
	ops, calls int64
	samples    [loadSamples]string
}

// Count records that a client reads or writes some keys, of which one is given.
func (h *Shard) Count(key string, numKeys int) {
	m := &h.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	b := &m.buckets[m.period%loadBuckets]
	b.ops, b.calls = b.ops+int64(numKeys), b.calls+1
	if i := h.cluster.cfg.Random() % uint64(b.calls); i < loadSamples { // reservoir sampling
		b.samples[i] = strings.Clone(key)
	}
}

// read forgets what lies before the window that ends with a period, and sums up the rest.
func (m *meter) read(period int64) (ops int64, samples []load) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.period == 0 { // everything so far was counted since the previous Step
		m.buckets[0], m.buckets[period%loadBuckets], m.period = bucket{}, m.buckets[0], period
	}
	for m.period = max(m.period, period-loadBuckets); m.period < period; {
		m.period++
		m.buckets[m.period%loadBuckets] = bucket{}
	}
	for _, b := range m.buckets {
		ops += b.ops
		for _, key := range b.samples {
			if key != "" {
				samples = append(samples, load{ops: b.ops, median: key})
			}
		}
	}
	return ops, samples
}

// measureLoads returns this node's loads, and drops the handles of shards that are no longer known.
func (c *Cluster) measureLoads(main *mainState) (loads []load) {
	period := int64(c.node.Now() * loadBuckets / c.cfg.Delays.LoadWindow)
	c.handles.Range(func(id, handle any) bool {
		s := c.shards.Load().byID[id.(shard.ID)]
		switch ops, samples := handle.(*Shard).meter.read(period); {
		case s == nil && ops == 0:
			c.handles.Delete(id)
		case s == nil || ops == 0 || !main.has(s.Table):
		case main.byID[s.Table.ID].Policy.Load > 0:
			loads = append(loads, load{s.id, ops, medianOf(samples)})
		default:
			loads = append(loads, load{id: s.id, ops: ops})
		}
		return true
	})
	slices.SortFunc(loads, func(a, b load) int { return cmp.Compare(a.id, b.id) })
	return loads
}

func sumOf(loads []load) (ops int64) {
	for _, l := range loads {
		ops += l.ops
	}
	return ops
}

// medianOf returns the median of the loads' keys, weighted by their operations.
func medianOf(loads []load) string {
	rest := sumOf(loads) / 2
	for _, l := range slices.SortedFunc(slices.Values(loads), func(a, b load) int { return cmp.Compare(a.median, b.median) }) {
		if rest -= l.ops; rest < 0 {
			return l.median
		}
	}
	return ""
}

// loadOver returns the shard's operations per second.
func (s *info) loadOver(window time.Duration) int64 {
	return int64(float64(sumOf(s.loads)) / window.Seconds())
}
