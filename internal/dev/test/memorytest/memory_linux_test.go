package memorytest_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachLoadAlone(t *testing.T) {
	c := startCluster(t)
	c.createTables(t)
	var counter atomic.Int64
	for _, l := range c.loads() {
		t.Run(l.name, func(t *testing.T) {
			y := l.start(t, c.nodes[0], &counter, after(*loadDuration))()
			c.checkPeaks(t)
			y.checkRefusals(t)
			require.Contains(t, y.counts, l.want, "%v", y.examples)
			if l.isStrict {
				require.Len(t, y.counts, 1, "%v", y.examples)
			}
		})
	}
	c.awaitIdle(t)
}

func TestAllLoadsAtFullNodes(t *testing.T) {
	c, l := startCluster(t), new(ledger)
	c.createTables(t)
	c.fill(t, l, c.nodes...)
	require.Greater(t, l.ackedBytes()+3*largeBytes, *limitMiB*mib*4/10, "data may take half of the limit")
	c.awaitIdle(t)
	var counter atomic.Int64
	for _, one := range c.loads() {
		one.start(t, c.nodes[0], &counter, after(0))().checkRefusals(t)
	}
	c.checkPeaks(t)
	c.runAllLoads(t)
	c.awaitIdle(t)
	l.verify(t, c)
	c.freeSpace(t, l)
}

func TestBothSidesOfANetworkSplitFillUp(t *testing.T) {
	c, l := startCluster(t), new(ledger)
	c.createTables(t)
	c.must(t, http.MethodPut, "/v1/tables/documents/keys/large", document("", ""))
	c.links.Cut([]string{"a"}, []string{"b", "c"})
	c.editDocument(t, c.nodes[0], document("a", ""))
	c.editDocument(t, c.nodes[1], document("", "b"))
	c.fill(t, l, c.nodes[:2]...)
	c.runAllLoads(t)

	// Together, the data of the two sides are as large as the limit.
	c.links.Heal()
	c.runAllLoads(t)
	c.awaitIdle(t)
	c.freeSpace(t, l)
	for _, n := range c.nodes {
		await(t, 20*time.Second, "the document is merged", func() error {
			r := c.send(t.Context(), n, http.MethodGet, "/v1/tables/documents/keys/large", nil)
			if !strings.HasPrefix(r.start, `{"first":"a","second":"b"`) {
				return fmt.Errorf("%s has %s", n.name, r)
			}
			return nil
		})
	}
	c.checkPeaks(t)
}

// after returns a function that reports whether the duration has passed.
func after(d time.Duration) func() bool {
	end := time.Now().Add(d)
	return func() bool { return time.Now().After(end) }
}

func document(first, second string) []byte {
	return fmt.Appendf(nil, `{"first":%q,"second":%q,"text":%q}`, first, second, strings.Repeat("text ", 200_000))
}

// editDocument replaces the document, once the node has noticed the network split.
func (c *cluster) editDocument(t *testing.T, n *node, value []byte) {
	t.Helper()
	await(t, 20*time.Second, "a write during the network split", func() error {
		return c.send(t.Context(), n, http.MethodPut, "/v1/tables/plain/keys/small", []byte(n.name)).err()
	})
	require.NoError(t, c.send(t.Context(), n, http.MethodPut, "/v1/tables/documents/keys/large", value).err())
}

// fill writes at each of the nodes until it says that memory is full.
func (c *cluster) fill(t *testing.T, l *ledger, nodes ...*node) {
	t.Helper()
	var waits []func() *tally
	for _, n := range nodes {
		var numFull atomic.Int64
		writer := load{name: "fill", numClients: 4, request: func(ctx context.Context, n *node, _ int64) response {
			r := l.put(ctx, c, n)
			if r.outcome == memoryFull {
				numFull.Add(1)
			}
			return r
		}}
		// The count ends the test at a node that refuses nothing.
		var counter atomic.Int64
		waits = append(waits, writer.start(t, n, &counter, func() bool { return numFull.Load() >= 8 || counter.Load() > int64(2**limitMiB) }))
	}
	for _, wait := range waits {
		y := wait()
		y.checkRefusals(t)
		require.Contains(t, y.counts, memoryFull, "%v", y.examples)
	}
	c.checkPeaks(t)
}

// runAllLoads runs the loads at the same time, spread over the nodes. Their clients then wait for
// the processors themselves, so the times of refusals are only reported.
func (c *cluster) runAllLoads(t *testing.T) {
	t.Helper()
	var counter atomic.Int64
	counter.Store(time.Now().UnixNano())
	var waits []func() *tally
	isOver := after(2 * *loadDuration)
	for i, l := range c.loads() {
		waits = append(waits, l.start(t, c.nodes[i%len(c.nodes)], &counter, isOver))
	}
	for _, wait := range waits {
		wait()
	}
	c.checkPeaks(t)
}

// freeSpace deletes keys, and checks that writes resume and that the nodes agree.
func (c *cluster) freeSpace(t *testing.T, l *ledger) {
	t.Helper()
	l.deleteMost(t, c)
	took := await(t, 10*time.Second, "writes are accepted again", func() error {
		for _, n := range c.nodes {
			if err := l.put(t.Context(), c, n).err(); err != nil {
				return err
			}
		}
		return nil
	})
	t.Logf("writes are accepted again after %v", took)
	l.verify(t, c)
	c.awaitIdle(t)
	c.checkPeaks(t)
}
