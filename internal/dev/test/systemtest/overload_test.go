//go:build unix

package systemtest_test

import (
	"bufio"
	"bytes"
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// keptKeys is the number of batches, of 1 MiB each, that these tests overwrite in turn.
	keptKeys = 8
	// heldLimit bounds the bytes that may be queued for such a member: one send window, what the
	// network has buffered, and some slack.
	heldLimit = 48 << 20
)

// outstandingMiB is how much these tests write while a member reads nothing. Both sizes exceed
// every limit that they check.
func outstandingMiB() int { return testsize.Pick(90, 200) }

// mebibyte returns the i-th batch that these tests write: 16 entries of 64 KiB.
func mebibyte(i int) []kvnode.KV {
	kvs := make([]kvnode.KV, 16)
	for j := range kvs {
		kvs[j] = kvnode.KV{Key: strconv.Itoa(i%keptKeys) + "." + strconv.Itoa(j), Value: bytes.Repeat([]byte{'a' + byte(i%26)}, 64<<10)}
	}
	return kvs
}

// metric scrapes a metric without labels from a node.
func metric(ctx context.Context, t *testing.T, addr, name string) float64 {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	require.NoError(t, err)
	resp, err := httpClient(t).Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if value, found := strings.CutPrefix(lines.Text(), name+" "); found {
			n, err := strconv.ParseFloat(value, 64)
			require.NoError(t, err)
			return n
		}
	}
	require.Fail(t, "no such metric", name)
	return 0
}

func TestMemberThatReadsNothingOverTCPCostsTheOthersABoundedNumberOfBytes(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	ctx := testContext(t)
	registry := prometheus.NewRegistry()
	l := lab(t, func(c *kvnode.Config) {
		if c.Name == "a" {
			c.Metrics = registry
		}
	}, "a", "b", "c")
	a := l.Node("a")
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)

	l.Cut([]string{"c"}, []string{"a", "b"}) // the connections stay open, and what is sent is not read
	for i := range outstandingMiB() {
		_, err := a.Put(ctx, "t", mebibyte(i), kvnode.WithAck(kv.AckLocal))
		require.NoError(t, err)
		if i%10 == 0 {
			got := gather(t, registry)
			require.LessOrEqual(t, valueOf(got["kvnode_bus_held_bytes"]), float64(heldLimit))
			require.LessOrEqual(t, valueOf(got["kvnode_window_bytes"]), float64(9<<20))
			require.LessOrEqual(t, valueOf(got["kvnode_queue_bytes"]), float64(65<<20))
		}
	}
	require.NoError(t, l.AwaitPeers(ctx, "a", 1))
	await(t, func() bool { return equalDigests(ctx, a, l.Node("b")) }) // or the next put would wait behind b's backlog
	written, err := a.Put(ctx, "t", mebibyte(0), kvnode.WithAck(kv.AckAll))
	require.NoError(t, err, "c is known to be gone, and not waited for")
	require.Equal(t, 2, written.Acked)
	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	await(t, func() bool { return equalDigests(ctx, a, l.Node("b"), l.Node("c")) })
}

// digester is a node, or a client of one.
type digester interface {
	Status(ctx context.Context) (kvnode.Status, error)
}

func equalDigests[N digester](ctx context.Context, nodes ...N) bool {
	digests := map[string]bool{}
	for _, n := range nodes {
		s, err := n.Status(ctx)
		digests[s.Digest] = err == nil && s.Ready
	}
	for _, good := range digests {
		if !good {
			return false
		}
	}
	return len(digests) == 1
}

// connected counts the members that a node sees.
func connected(ctx context.Context, n digester) int {
	s, err := n.Status(ctx)
	if err != nil {
		return 0
	}
	count := 0
	for _, m := range s.Members {
		if m.Connected && m.Ready {
			count++
		}
	}
	return count
}

func TestPausedProcessBlocksNobodyAndCatchesUpWhenItResumes(t *testing.T) {
	testsize.SkipUnlessFull(t) // the test above takes the same paths within this process
	testsize.SkipUnderRace(t)
	ctx := testContext(t)
	a := startChild(t, "a")
	b := startChild(t, "b", a.Route)
	c := startChild(t, "c", a.Route)
	all := []childNode{a, b, c}
	for _, n := range all {
		require.NoError(t, until(ctx, "all see all", func() bool { return connected(ctx, n) == len(all) }))
	}
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)

	require.NoError(t, c.process.Signal(syscall.SIGSTOP))
	if _, err := a.Put(ctx, "t", mebibyte(0), rest.WithAck(kv.AckAll)); err != nil {
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
	}
	for i := range outstandingMiB() {
		_, err := a.Put(ctx, "t", mebibyte(i), rest.WithAck(kv.AckLocal))
		require.NoError(t, err)
		if i%20 == 0 {
			require.LessOrEqual(t, metric(ctx, t, a.HTTP, "kvnode_bus_held_bytes"), float64(heldLimit))
			require.LessOrEqual(t, metric(ctx, t, a.HTTP, "kvnode_window_bytes"), float64(9<<20))
		}
	}
	require.NoError(t, until(ctx, "c is suspected", func() bool { return connected(ctx, a) == 2 }))
	_, err = a.Put(ctx, "t", mebibyte(1), rest.WithAck(kv.AckAll))
	require.NoError(t, err)

	require.NoError(t, c.process.Signal(syscall.SIGCONT))
	require.NoError(t, until(ctx, "all hold the same", func() bool { return connected(ctx, c) == len(all) && equalDigests(ctx, all...) }))
	e, err := c.Get(ctx, "t", "1.0")
	require.NoError(t, err)
	require.Equal(t, mebibyte(1)[0].Value, e.Value)
}

// This test runs alone. Its clients are always runnable, and every goroutine that passes on a message
// between the nodes of another test would queue behind them, for seconds in total.
func TestManyConcurrentWritersOfLargeValuesAreServedOrToldToRetry(t *testing.T) {
	clients, rounds := testsize.Pick(12, 64), testsize.Pick(1, 3)
	ctx := testContext(t)
	n := startChild(t, "a")
	require.NoError(t, until(ctx, "it is ready", func() bool { return connected(ctx, n) == 1 }))
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	failures := make(chan error, clients*rounds)
	var writers sync.WaitGroup
	for i := range clients {
		writers.Go(func() {
			for range rounds {
				_, err := n.Put(ctx, "t", []kvnode.KV{{Key: strconv.Itoa(i % 4), Value: make([]byte, kv.MaxValueBytes)}})
				failures <- err
			}
		})
	}
	for range clients * rounds {
		if err := <-failures; err != nil {
			require.ErrorIs(t, err, kv.ErrOverloaded)
		}
	}
	writers.Wait()
	require.NoError(t, until(ctx, "no body is held", func() bool { return metric(ctx, t, n.HTTP, "kvnode_http_body_bytes") == 0 }))
	_, err = n.Put(ctx, "t", mebibyte(0))
	require.NoError(t, err, "the overload ends by itself")
}
