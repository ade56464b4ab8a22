package systemtest_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestDuplicateKeyInABatchCountsOnceWithItsLastValue(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	_, err := n.CreateTable(ctx, "carts", kvnode.TableOptions{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	kvs := []kvnode.KV{{Key: "k", Value: []byte("1")}, {Key: "other", Value: []byte("2")}, {Key: "k", Value: []byte("3")}}
	keys := []string{"k", "k", "other", "never", "k"}
	for _, put := range []func() (kvnode.Written, error){
		func() (kvnode.Written, error) { return n.Put(ctx, "carts", kvs) },
		func() (kvnode.Written, error) { return client.Put(ctx, "carts", kvs, rest.WithPrevious()) },
	} {
		w, err := put()
		require.NoError(t, err)
		require.Len(t, w.Contexts, 3)
		require.Equal(t, w.Contexts[0], w.Contexts[2])
		require.NotEqual(t, w.Contexts[0], w.Contexts[1])
		require.Empty(t, w.Previous[2].Siblings, "the first value was never there")
		e, err := n.Get(ctx, "carts", "k")
		require.NoError(t, err)
		require.Equal(t, "3", string(e.Value))
		require.Len(t, e.Siblings, 1)
		fork := []kvnode.KV{{Key: "k", Siblings: []kvnode.Version{{Value: []byte("3")}, {Value: []byte("3")}}}}
		_, err = n.Put(ctx, "carts", fork)
		require.NoError(t, err)
		w, err = n.Delete(ctx, "carts", keys)
		require.NoError(t, err)
		require.Len(t, w.Previous, 5)
		require.Equal(t, "3", string(w.Previous[4].Value))
		require.Equal(t, []int{2, 2, 0, 0, 2}, w.Replaced)
	}
	_, err = client.Delete(ctx, "carts", keys)
	require.NoError(t, err)
	_, err = n.Put(ctx, "carts", kvs[2:], kvnode.IfUnchanged("no token"))
	require.ErrorIs(t, err, kv.ErrBadContext)
}

func TestEmptyBatchIsNotAnError(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	_, err := n.CreateTable(ctx, "carts", kvnode.TableOptions{Ack: kv.AckOne})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	for _, write := range []func(table string) (kvnode.Written, error){
		func(table string) (kvnode.Written, error) { return n.Put(ctx, table, nil) },
		func(table string) (kvnode.Written, error) { return n.Delete(ctx, table, []string{}) },
		func(table string) (kvnode.Written, error) { return client.Put(ctx, table, nil) },
		func(table string) (kvnode.Written, error) { return client.Delete(ctx, table, nil) },
	} {
		w, err := write("carts")
		require.NoError(t, err)
		require.Empty(t, w.Previous)
		_, err = write("nosuch")
		require.ErrorIs(t, err, kv.ErrNoTable)
	}
	for path, body := range map[string]string{"": `{"entries":[]}`, "/delete": "\ufeff{\"keys\":[]}"} {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.HTTPAddr()+"/v1/tables/carts/entries"+path, strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/json")
		answer, err := httpClient(t).Do(r)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusOK, answer.StatusCode)
	}
}

func TestBinaryPrefixSelectsTheSameKeysInEveryVerb(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", ""))
	client := must(rest.NewClient(n.HTTPAddr()))
	t.Cleanup(client.Close)
	for table, options := range map[string]kv.TableOptions{"set": {}, "ordered": {Type: kv.OrderedSet}, "strong": {Consistency: kv.Strong}} {
		must(client.CreateTable(ctx, table, options))
		for _, prefix := range []string{"id\xc3", "id\xe2\x82", "\xff\xff", "\x00"} {
			all := []kv.KV{{Key: "id\xc4"}}
			for last := range 256 {
				all = append(all, kv.KV{Key: prefix + string([]byte{byte(last)})})
			}
			must(client.Put(ctx, table, all))
			pattern := kv.Pattern{Key: rest.PrefixGlob(prefix)}
			require.Equal(t, 256, must(client.Count(ctx, table, kv.Query{Prefix: prefix})))
			require.Equal(t, 128, must(client.Count(ctx, table, kv.Query{From: prefix + "\x80", To: prefix + "\xff\x00"})))
			require.Len(t, must(client.ScanPage(ctx, table, kv.Query{Pattern: pattern, Reverse: true})).Entries, 256)
			watched := 0
			for change, err := range must(client.WatchSince(ctx, table, pattern, kv.SinceStart)) {
				if require.NoError(t, err); change.Mark == kv.Synced {
					break
				} else if change.Mark == "" {
					watched++
				}
			}
			require.Equal(t, 256, watched)
			require.Equal(t, 256, must(client.DeleteMatching(ctx, table, pattern)), "%s %q", table, prefix)
			require.Equal(t, 1, must(client.Count(ctx, table, kv.Query{})))
		}
	}
}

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
	parallelIfShort(t)
	l, ctx := lab(t, nil, "a", "b", "c"), testContext(t)
	_, err := l.Node("a").CreateTable(ctx, "hits", kvnode.TableOptions{Handler: "counter"})
	require.NoError(t, err)
	// On a busy machine a home may not answer in time. Only such a write may be missing.
	var numUnknown atomic.Int64
	countUnknown := func(err error) error {
		if errors.Is(err, kv.ErrNotAcknowledged) {
			numUnknown.Add(1)
			return nil
		}
		return err
	}
	hasSum := func(name string, want int) bool {
		sum := sumOf(ctx, l.Node(name), "hits")
		return sum <= want && sum >= want-int(numUnknown.Load())
	}
	atAllNodes(t, l, 640, func(n *kvnode.Node, key string) error {
		return countUnknown(errOf(n.Update(ctx, "hits", key, oneMore)))
	})
	require.True(t, hasSum("b", 640))

	l.Cut([]string{"a"}, []string{"b", "c"})
	peers := map[string]int{"a": 0, "b": 1, "c": 1}
	for name, n := range peers {
		require.NoError(t, l.AwaitPeers(ctx, name, n))
	}
	atAllNodes(t, l, 640, func(n *kvnode.Node, key string) error { return countUnknown(errOf(n.Incr(ctx, "hits", key, 1))) })
	require.Less(t, sumOf(ctx, l.Node("a"), "hits"), 1280)
	l.Heal()
	for name := range peers {
		await(t, func() bool { return hasSum(name, 1280) }, "at %s", name)
	}
}
