package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// editConsumer follows the edits of the table stock.
type editConsumer struct {
	t       *testing.T
	cursor  string
	numGaps int
}

func (c *editConsumer) page(s kv.EditFeed, q kv.EditFeedQuery) kv.EditFeedPage {
	q.After = c.cursor
	ctx := testContext(c.t)
	page, err := s.Edits(ctx, "stock", q)
	for errors.Is(err, kv.ErrNotReady) && ctx.Err() == nil { // on a busy machine, a replica may be slow to sync
		page, err = s.Edits(ctx, "stock", q)
	}
	must(page, err)
	c.cursor = page.Next
	if page.Gap {
		c.numGaps++
	}
	return page
}

// drain describes all edits that a node has.
func (c *editConsumer) drain(s kv.EditFeed) (all []string) {
	for {
		page := c.page(s, kv.EditFeedQuery{Limit: 2})
		for _, e := range page.Edits {
			all = append(all, fmt.Sprintf("%s %s %s>%s", e.Kind, e.Key, e.Base, e.Value))
		}
		if !page.More {
			return all
		}
	}
}

func TestEditFeedHasEveryEditAndRepeatsNoneAfterARestart(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
	n := open(t, cfg)
	must(n.CreateTable(ctx, "stock", historyOptions()))
	for _, value := range []string{`"open"`, `"done"`, `"open"`} {
		must(n.Put(ctx, "stock", oneKey("\xff", value)))
	}
	want := []string{"create \xff >\"open\"", "edit \xff \"open\">\"done\"", "edit \xff \"done\">\"open\""}
	c := editConsumer{t: t}
	require.Equal(t, want, c.drain(n))
	require.Equal(t, want, (&editConsumer{t: t}).drain(clientOf(t, n)))

	require.NoError(t, n.Close(ctx))
	n = open(t, cfg)
	must(n.Delete(ctx, "stock", []string{"\xff"}))
	require.Equal(t, []string{"delete \xff \"open\">"}, c.drain(clientOf(t, n)))
	require.Zero(t, c.numGaps)
}

func TestEditFeedHasNothingErasedOrExpired(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	c := editConsumer{t: t}
	c.drain(n)
	for _, key := range []string{"erased", "user/1", "expired", "kept"} {
		must(n.Put(ctx, "stock", oneKey(key, "1")))
	}
	must(n.Expire(ctx, "stock", "expired", time.Millisecond))
	await(t, func() bool { return len(must(n.History(ctx, "stock", "expired", kv.HistoryQuery{})).Edits) == 0 })
	must(n.Erase(ctx, "stock", []string{"erased"}))
	must(n.ErasePrefix(ctx, "stock", "user/"))
	require.Equal(t, []string{"create kept >1"}, c.drain(n))
	require.Zero(t, c.numGaps)
}

func TestEditFeedHasAGapInEachSuccessorOfItsTable(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(context.Context, *testing.T, *kvnode.Node) *kvnode.Node{
		"a restore": func(ctx context.Context, _ *testing.T, n *kvnode.Node) *kvnode.Node {
			var backup bytes.Buffer
			must(0, n.Backup(ctx, &backup))
			must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
			return n
		},
		"a new table": func(ctx context.Context, _ *testing.T, n *kvnode.Node) *kvnode.Node {
			must(0, n.DropTable(ctx, "stock"))
			must(n.CreateTable(ctx, "stock", historyOptions()))
			must(n.Put(ctx, "stock", oneKey("lamp", "1")))
			return n
		},
		"a new cluster": func(ctx context.Context, t *testing.T, _ *kvnode.Node) *kvnode.Node {
			t.Helper()
			n := openWithHistory(t)
			must(n.Put(ctx, "stock", oneKey("lamp", "1")))
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n, c := testContext(t), openWithHistory(t), editConsumer{t: t}
			must(n.Put(ctx, "stock", oneKey("lamp", "1")))
			want := c.drain(n)
			n = replace(ctx, t, n)
			require.Equal(t, want, c.drain(clientOf(t, n)))
			require.Empty(t, c.drain(n))
			require.Equal(t, 1, c.numGaps)
		})
	}
}

func TestEditFeedHasAGapAfterABackupIsMergedIntoItsTable(t *testing.T) {
	t.Parallel()
	ctx, n, c := testContext(t), openWithHistory(t), editConsumer{t: t}
	must(n.Put(ctx, "stock", oneKey("lamp", "1")))
	var backup bytes.Buffer
	must(0, n.Backup(ctx, &backup))
	require.NoError(t, n.DropTable(ctx, "stock"))
	must(n.CreateTable(ctx, "stock", historyOptions()))
	require.Empty(t, c.drain(n))
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	c.drain(n)
	c.drain(n)
	require.Equal(t, 1, c.numGaps)
}

func TestEditFeedWaitsForAnEditWhichAReplicaThenShows(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	r := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, HTTP: "127.0.0.1:0"}))
	t.Cleanup(func() { require.NoError(t, r.Close(context.WithoutCancel(ctx))) })
	require.NoError(t, r.AwaitReady(ctx))
	c := editConsumer{t: t, cursor: "now"}
	require.Empty(t, c.page(r, kv.EditFeedQuery{Wait: kv.MaxEditFeedWait}).Edits)
	for i, s := range []kv.EditFeed{n, clientOf(t, n), r, clientOf(t, r)} {
		require.Empty(t, c.page(s, kv.EditFeedQuery{Wait: time.Millisecond}).Edits)
		pages := make(chan kv.EditFeedPage)
		go func() { pages <- c.page(s, kv.EditFeedQuery{Wait: kv.MaxEditFeedWait}) }()
		must(n.Put(ctx, "stock", oneKey("lamp", strconv.Itoa(i))))
		edits := (<-pages).Edits
		require.Len(t, edits, 1)
		require.False(t, edits[0].Ahead)
		if isAtReplica := i >= 2; isAtReplica {
			require.Equal(t, edits[0].Value, must(r.Get(ctx, "stock", "lamp")).Value)
		}
	}
}

func TestEditFeedNeedsTheRightToReadTheWholeTable(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, onDisk(t, "a", t.TempDir()), "stored_bytes: 10kB")
	must(s.CreateTable(ctx, "stock", historyOptions()))
	anna := s.as("anna")
	must(anna.Put(ctx, "stock", oneKey("anna/1", "1")))
	must(anna.Trash(ctx, "stock", kv.TrashQuery{Prefix: "anna/"}))
	require.ErrorIs(t, errOf(anna.Edits(ctx, "stock", kv.EditFeedQuery{})), access.ErrForbidden)
	require.Contains(t, must(s.Edits(ctx, "stock", kv.EditFeedQuery{})).Edits[0].User, ":anna")
}

func TestEditFeedOverHTTPSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	n := openWithHistory(t)
	for query, want := range map[string]string{
		"wait=0.01":  `"edits":[]`,
		"wait=1h":    "at most 2m",
		"wait=-1s":   "such as 30s",
		"wait=soon":  "such as 30s",
		"limit=1001": "at most 1000",
		"after=7":    "not a cursor of the feed of edits",
		"prefix=a":   "unknown query parameter",
	} {
		request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+"/v1/tables/stock/edits?"+query, http.NoBody))
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		require.Contains(t, string(must(io.ReadAll(response.Body))), want)
		require.NoError(t, response.Body.Close())
	}
}

func TestEditFeedDeliversEachEditWhileItsConsumerSwitchesNodesDuringSplits(t *testing.T) {
	t.Parallel()
	ctx, names, rng := testContext(t), []string{"a", "b", "c"}, rand.New(rand.NewPCG(1, 2))
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir = t.TempDir() }, names...)
	must(l.Node("a").CreateTable(ctx, "stock", historyOptions()))
	awaitConverged(t, l.Node("a"), l.Node("b"), l.Node("c"))
	anyNode := func() *kvnode.Node { return l.Node(names[rng.IntN(len(names))]) }
	c, undelivered := editConsumer{t: t}, map[string]bool{}
	consume := func() {
		n := anyNode()
		for _, e := range c.page(n, kv.EditFeedQuery{Limit: 1 + rng.IntN(20)}).Edits {
			delete(undelivered, e.Key)
			if !e.Ahead {
				require.Equal(t, e.Value, must(n.Get(ctx, "stock", e.Key)).Value)
			}
		}
	}
	for round, alone := range names {
		l.Cut([]string{alone}, []string{names[(round+1)%3], names[(round+2)%3]})
		for i := range 40 {
			key := fmt.Sprint(round, "/", i)
			undelivered[key] = true
			must(anyNode().Put(ctx, "stock", oneKey(key, "1"), kv.WithAck(kv.AckLocal)))
			if rng.IntN(2) == 0 {
				consume()
			}
		}
		l.Heal()
		require.NoError(t, l.AwaitWhole(ctx))
	}
	await(t, func() bool {
		consume()
		return len(undelivered) == 0
	})
	require.Zero(t, c.numGaps)
}

// BenchmarkEditFeed reads a page of 100 edits from the middle of a history.
func BenchmarkEditFeed(b *testing.B) {
	for _, size := range []int{20_000, 200_000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			ctx := b.Context()
			n := must(kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0", HTTP: "127.0.0.1:0", DataDir: b.TempDir()}))
			defer func() { must(0, n.Close(ctx)) }()
			must(n.CreateTable(ctx, "stock", historyOptions()))
			var q kv.EditFeedQuery
			for first := 0; first < size; first += 1000 {
				if first == size/2 {
					q.After = must(n.Edits(ctx, "stock", kv.EditFeedQuery{After: "now"})).Next
				}
				var kvs []kv.KV
				for i := first; i < first+1000; i++ {
					kvs = append(kvs, kv.KV{Key: strconv.Itoa(i % (size / 10)), Value: fmt.Appendf(nil, `{"price":%d,"note":"old"}`, i)})
				}
				must(n.Put(ctx, "stock", kvs))
			}
			for b.Loop() {
				require.Len(b, must(n.Edits(ctx, "stock", q)).Edits, kv.DefaultHistoryLimit)
			}
		})
	}
}
