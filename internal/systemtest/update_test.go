package systemtest_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

const hotKeys = 10

// atAllNodes makes calls on ten keys from 64 clients at the nodes a, b and c, and returns their
// latencies in ascending order.
func atAllNodes(tb testing.TB, l *kvnode.Lab, calls int, call func(n *kvnode.Node, key string) error) []time.Duration {
	tb.Helper()
	var next atomic.Int64
	var clients sync.WaitGroup
	took, errs := make([]time.Duration, calls), make([]error, 64)
	for c := range errs {
		clients.Go(func() {
			for i := int(next.Add(1)) - 1; i < calls && errs[c] == nil; i = int(next.Add(1)) - 1 {
				began := time.Now()
				errs[c] = call(l.Node([]string{"a", "b", "c"}[c%3]), strconv.Itoa(i%hotKeys))
				took[i] = time.Since(began)
			}
		})
	}
	clients.Wait()
	require.NoError(tb, errors.Join(errs...))
	slices.Sort(took)
	return took
}

func oneMore(e kvnode.Entry) ([]byte, error) {
	n, err := e.Number()
	return strconv.AppendInt(nil, n+1, 10), err
}

// sumOf adds up the values of the ten keys.
func sumOf(ctx context.Context, n *kvnode.Node, table string) (sum int) {
	for e, err := range n.Match(ctx, table, kvnode.Pattern{}) {
		if number, none := e.Number(); err == nil && none == nil {
			sum += int(number)
		}
	}
	return sum
}

func TestSumsAreExactWhileConnectedAndAfterBothSidesOfASplitHaveCounted(t *testing.T) {
	l, ctx := lab(t, nil, "a", "b", "c"), testContext(t)
	_, err := l.Node("a").CreateTable(ctx, "hits", kvnode.TableOptions{Handler: "counter"})
	require.NoError(t, err)
	atAllNodes(t, l, 640, func(n *kvnode.Node, key string) error {
		_, err := n.Update(ctx, "hits", key, oneMore)
		return err
	})
	require.Equal(t, 640, sumOf(ctx, l.Node("b"), "hits"))

	l.Cut([]string{"a"}, []string{"b", "c"})
	peers := map[string]int{"a": 0, "b": 1, "c": 1}
	for name, n := range peers {
		require.NoError(t, l.AwaitPeers(ctx, name, n))
	}
	atAllNodes(t, l, 640, func(n *kvnode.Node, key string) error {
		_, err := n.Incr(ctx, "hits", key, 1)
		return err
	})
	require.Less(t, sumOf(ctx, l.Node("a"), "hits"), 1280)
	l.Heal()
	for name := range peers {
		require.Eventually(t, func() bool { return sumOf(ctx, l.Node(name), "hits") == 1280 }, time.Minute, 20*time.Millisecond, "at %s", name)
	}
}
