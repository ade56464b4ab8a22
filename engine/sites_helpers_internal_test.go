package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// distantCluster is a testCluster whose sites are connected by a slow link. A node's site is the first
// letter of its name.
type distantCluster struct {
	*testCluster

	random            *rand.Rand
	roundTrip, jitter time.Duration
	// bulkRate, if set, limits the bytes per second of the bulk lane between two nodes.
	bulkRate int
	// stalledUntil holds back everything on the link.
	stalledUntil time.Time
	// drops says which frames are lost, also within a site.
	drops     func(from, to, kind string) bool
	inTransit []frameInTransit
	lastDue   map[string]time.Time // by connection
	// numCrossed and bytesCrossed count the frames that have entered the link, by kind.
	numCrossed, bytesCrossed map[string]int
}

type frameInTransit struct {
	Arrived

	to  string
	due time.Time
}

// newDistantCluster starts nodes that are 200 ms apart, and creates the table carts.
func newDistantCluster(t *testing.T, names ...string) *distantCluster {
	t.Helper()
	c := &distantCluster{
		testCluster: newTestCluster(t), random: rand.New(rand.NewPCG(1, 2)), roundTrip: 200 * time.Millisecond,
		lastDue: map[string]time.Time{}, numCrossed: map[string]int{}, bytesCrossed: map[string]int{},
	}
	c.deliver, c.change = c.carry, func(cfg *Config) { cfg.Site = cfg.Name[:1] }
	for _, name := range names {
		c.start(name)
	}
	c.await(10*time.Second, c.isInSync)
	c.create(names[0], "carts", kv.TableOptions{})
	c.pass(time.Second)
	c.resetCounts()
	return c
}

func (c *distantCluster) resetCounts() {
	clear(c.numCrossed)
	clear(c.bytesCrossed)
}

// carry takes over the frames between sites, and reports whether a frame arrives at once.
func (c *distantCluster) carry(from, to string, e Transmit) bool {
	kind := FrameName(e.Payload)
	switch {
	case c.drops != nil && c.drops(from, to, kind):
		return false
	case from[0] == to[0]:
		return true
	}
	c.numCrossed[kind]++
	c.bytesCrossed[kind] += len(e.Payload)
	connection := fmt.Sprint(from, to, e.Lane)
	due := c.now.Add((c.roundTrip + time.Duration(c.random.Int64N(int64(c.jitter)+1))) / 2)
	due = slices.MaxFunc([]time.Time{due, c.lastDue[connection]}, time.Time.Compare)
	if e.Lane == LaneBulk && c.bulkRate > 0 {
		due = due.Add(time.Duration(len(e.Payload)) * time.Second / time.Duration(c.bulkRate))
	}
	c.lastDue[connection] = due
	c.inTransit = append(c.inTransit, frameInTransit{Arrived{From: c.core(from).shared.cfg.Actor.String(), Payload: slices.Clone(e.Payload)}, to, due})
	return false
}

// pass is run with the link.
func (c *distantCluster) pass(d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end); c.run(TickInterval / 2) {
		c.inTransit = slices.DeleteFunc(c.inTransit, func(f frameInTransit) bool {
			isDue := !f.due.After(c.now) && !c.stalledUntil.After(c.now)
			if n := c.nodes[f.to]; isDue && n != nil {
				n.in = append(n.in, f.Arrived)
			}
			return isDue
		})
	}
}

// await returns how long it took until isDone, which must be less than limit.
func (c *distantCluster) await(limit time.Duration, isDone func() bool) time.Duration {
	c.t.Helper()
	began := c.now
	for !isDone() {
		require.Less(c.t, c.now.Sub(began), limit, "it takes too long")
		c.pass(TickInterval)
	}
	return c.now.Sub(began)
}

// isInSync reports whether all nodes are ready and connected, and have the same data.
func (c *distantCluster) isInSync() bool {
	states := map[string]bool{}
	for name, n := range c.nodes {
		if !n.d.Ready() || len(c.core(name).members.sorted) < len(c.nodes)-1 {
			return false
		}
		states[strings.Join(n.d.Digests(), "\n")] = true
	}
	return len(states) == 1
}

// cutSites loses all frames between sites, and waits until the nodes have noticed.
func (c *distantCluster) cutSites() {
	c.drops = func(from, to, _ string) bool { return from[0] != to[0] }
	c.pass(6 * time.Second)
}

// fill writes keys to all partitions of carts, and returns the size of their values.
func (c *distantCluster) fill(at string, numKeys int) int {
	c.t.Helper()
	const valueBytes = 2000
	entries := make([]kv.KV, numKeys)
	for i := range entries {
		entries[i] = kv.KV{Key: fmt.Sprint(at, "/", i), Value: make([]byte, valueBytes)}
	}
	c.call(at, func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "carts", entries, kv.WithAck(kv.AckLocal))
		return err
	})
	c.pass(time.Second)
	return numKeys * valueBytes
}

// requireCrossedOnce checks that the repair chunks on the link had little more than so many bytes.
func (c *distantCluster) requireCrossedOnce(bytes int) {
	c.t.Helper()
	require.InDelta(c.t, 1.05, float64(c.bytesCrossed["chunk"])/float64(bytes), 0.05, "the number of times that the data crossed the link")
}

// siteAt returns what a node reports about a site.
func (c *distantCluster) siteAt(node, site string) kv.SiteStatus {
	c.t.Helper()
	sites := c.nodes[node].d.engine.Sites()
	i := slices.IndexFunc(sites, func(s kv.SiteStatus) bool { return s.Name == site })
	require.GreaterOrEqual(c.t, i, 0, "%s knows no site %s", node, site)
	return sites[i]
}
