package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/node/nodesource"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// feedClient sends the requests of a replica to one node.
type feedClient struct {
	http        *http.Client
	addr, token string
}

func feedClientOf(t *testing.T, n *kvnode.Node, token string) feedClient {
	t.Helper()
	c := feedClient{&http.Client{Transport: &http.Transport{}}, n.HTTPAddr(), token}
	t.Cleanup(c.http.CloseIdleConnections)
	return c
}

// post returns the body of a successful response, or else an error with the status and the body.
func (c feedClient) post(ctx context.Context, path string, body []byte) (io.ReadCloser, error) {
	req := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.addr+path, bytes.NewReader(body)))
	req.Header.Set("Replica-Lineage", "true")
	req.Header.Set("Replica-Ancestors", "true")
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		text, err := io.ReadAll(resp.Body)
		return nil, errors.Join(fmt.Errorf("%s: %s", resp.Status, text), err, resp.Body.Close())
	}
	return resp.Body, nil
}

func (c feedClient) sync(ctx context.Context, id string, s feed.Sync) error {
	body, err := c.post(ctx, "/v1/feed/"+id+"/sync", s.Encode())
	if err != nil {
		return err
	}
	return body.Close()
}

func (c feedClient) open(t *testing.T, req feed.Request) *feedtest.Reader {
	t.Helper()
	ctx := testContext(t)
	body, err := c.post(ctx, "/v1/feed", req.Encode())
	require.NoError(t, err)
	t.Cleanup(func() { _ = body.Close() })
	return feedtest.NewReader(t, body, func(id string, s feed.Sync) error { return c.sync(ctx, id, s) })
}

// follow opens a feed of existing tables, and reads until a replica would publish them.
func (c feedClient) follow(t *testing.T, tables ...string) *feedtest.Reader {
	t.Helper()
	f := c.open(t, feed.Request{Tables: tables})
	f.Until("synced " + slices.Max(tables))
	f.Sync()
	return f
}

// lastEntry returns the latest entry of a key that a feed has had.
func lastEntry(f *feedtest.Reader, key string) (last kv.Entry) {
	for _, frame := range f.Frames {
		for _, s := range frame.Sections {
			if i := slices.IndexFunc(s.Entries, func(e kv.Entry) bool { return e.Key == key }); i >= 0 {
				last = s.Entries[i]
			}
		}
	}
	return last
}

func feedingNode(t *testing.T) (*kvnode.Node, feedClient) {
	t.Helper()
	n := open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(testContext(t)))
	return n, feedClientOf(t, n, "")
}

func setKey(t *testing.T, n *kvnode.Node, table, key, value string, opts ...kv.WriteOption) {
	t.Helper()
	require.NoError(t, n.Set(testContext(t), table, key, []byte(value), opts...))
}

func TestFeedOfOneNode(t *testing.T) {
	t.Parallel()
	n, c := feedingNode(t)
	for name, test := range map[string]func(*testing.T, *kvnode.Node, feedClient){
		"entries": feedHasEntriesAsGetReturnsThem, "conflicts": feedRepeatsConflictsWhenTheirRulesChange, "tables": feedFollowsTables,
		"strong": feedHasStrongTables, "transform": feedCopiesATransformedTable, "bad input": feedRefusesBadInput,
	} {
		t.Run(name, func(t *testing.T) { test(t, n, c) })
	}
	f := c.open(t, feed.Request{})
	closeNode(t, n)
	require.Equal(t, feed.NotReady, f.Refusal())
}

func feedHasEntriesAsGetReturnsThem(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx := testContext(t)
	must(n.CreateTable(ctx, "plain", kv.TableOptions{}))
	setKey(t, n, "plain", "old", "1")
	f := c.follow(t, "plain")
	require.Equal(t, "1", string(lastEntry(f, "old").Value))
	must(n.Delete(ctx, "plain", []string{"old"}))
	setKey(t, n, "plain", "new", "2", kv.WithTTL(time.Hour))
	require.Equal(t, []string{"live plain -old", "live plain new=2"}, f.Sync())
	want := must(n.Get(ctx, "plain", "new"))
	want.TTL, want.ReadID = 0, 0
	require.Equal(t, want, lastEntry(f, "new"))
	require.WithinDuration(t, want.Expires.Add(-time.Hour), f.Frames[len(f.Frames)-1].Time, testTimeout)
}

// feedRepeatsConflictsWhenTheirRulesChange has more conflicts than fit into one frame.
func feedRepeatsConflictsWhenTheirRulesChange(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx, large := testContext(t), bytes.Repeat([]byte(" "), 400<<10)
	must(n.CreateTable(ctx, "split", kv.TableOptions{}))
	for i := range 5 {
		must(n.Put(ctx, "split", []kv.KV{{Key: strconv.Itoa(i), Siblings: []kv.Version{{Value: large}, {Value: []byte("b")}}}}))
	}
	f := c.follow(t, "split")
	require.Equal(t, kv.Kept, lastEntry(f, "4").State)
	must(n.AlterTable(ctx, "split", kv.TableOptions{Unresolved: kv.LWW}))
	require.Contains(t, f.Sync(), "alter split")
	for i := range 5 {
		got := lastEntry(f, strconv.Itoa(i))
		require.Equal(t, kv.Resolved, got.State)
		require.Len(t, got.Siblings, 2)
	}
}

func feedFollowsTables(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx := testContext(t)
	f := c.open(t, feed.Request{Tables: feed.Selection{"new*"}})
	must(n.CreateTable(ctx, "newlocal", kv.TableOptions{Local: true}))
	setKey(t, n, "newlocal", "k", "1")
	require.Equal(t, []string{"local newlocal"}, f.Sync())
	for _, o := range []kv.TableOptions{{}, {Type: kv.OrderedSet}, {Consistency: kv.Strong}} {
		must(n.CreateTable(ctx, "new", o))
		require.Equal(t, []string{"begin new", "full new", "synced new"}, f.Until("synced new"))
		setKey(t, n, "new", "k", "1")
		require.Equal(t, []string{"live new k=1"}, f.Sync())
		require.NoError(t, n.DropTable(ctx, "new"))
		require.Equal(t, []string{"absent new"}, f.Sync())
	}
	require.NoError(t, n.DropTable(ctx, "newlocal"))
	require.Equal(t, []string{"absent newlocal"}, f.Sync())
}

func feedHasStrongTables(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, createBank(ctx, n))
	must(n.CreateTable(ctx, "tags", kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag}))
	setKey(t, n, "tags", "k", "x")
	f := c.follow(t, "bank", "tags")
	must(n.Txn(ctx, kv.Txn{Then: []kv.Step{
		{Op: kv.OpPut, Table: "bank", Key: "anna", Value: []byte("1")}, {Op: kv.OpPut, Table: "tags", Key: "k", Value: []byte("y")},
	}}))
	require.Equal(t, []string{"live bank anna=1", "live tags k=[x y]"}, f.Until("live bank anna=1"), "both are in one frame")
	require.Equal(t, must(n.Get(ctx, "bank", "anna")), lastEntry(f, "anna"))

	setKey(t, n, "bank", "bob", "2", kv.WithTTL(time.Hour))
	again := c.open(t, f.Resumption("bank", "tags"))
	want := []string{"begin bank", "begin tags", "resume bank", "catch-up bank bob=2", "synced bank", "resume tags", "synced tags"}
	require.Equal(t, want, slices.DeleteFunc(again.Until("synced tags"), func(line string) bool { return strings.HasPrefix(line, "live") }))
	f.Sync()
	require.WithinDuration(t, lastEntry(f, "bob").Expires.Add(-time.Hour), f.Frames[len(f.Frames)-1].Strong.Time, testTimeout)
}

func feedCopiesATransformedTable(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx := testContext(t)
	must(n.InstallPlugin(ctx, "calc", must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), kv.Limits{}))
	must(n.CreateTable(ctx, "people", kv.TableOptions{Consistency: kv.Strong}))
	setKey(t, n, "people", "anna", `{"age":1}`)
	f := c.follow(t, "people")
	must(kv.AwaitJob(ctx, n, must(n.AddIndex(ctx, "people", kv.Index{Field: "age"})), nil))
	require.Empty(t, f.Sync("peo*"), "the rows of the index are hidden")
	before := f.Resumption("people")
	must(kv.AwaitJob(ctx, n, must(n.Transform(ctx, "people", kv.Transform{Plugin: "calc", Arg: []byte(`set {"age":2}`)})), nil))
	want := []string{"begin people", "full people", `catch-up people anna={"age":2}`, "synced people"}
	require.Equal(t, want, f.Until("synced people"))
	require.Equal(t, want, c.open(t, before).Until("synced people"))
}

func feedRefusesBadInput(t *testing.T, n *kvnode.Node, c feedClient) {
	t.Helper()
	ctx := testContext(t)
	for _, body := range [][]byte{nil, []byte("{}"), feed.Request{Tables: feed.Selection{"["}}.Encode()} {
		require.ErrorContains(t, errOf(c.post(ctx, "/v1/feed", body)), "400 Bad Request")
	}
	require.ErrorContains(t, c.sync(ctx, "unknown", feed.Sync{ID: 1}), "404 Not Found")
	id := must(n.CreateTable(ctx, "odd", kv.TableOptions{})).Epoch
	for _, token := range []string{"garbage", kv.SinceNow} {
		f := c.open(t, feed.Request{Tables: feed.Selection{"odd"}, Copies: []feed.Copy{{Table: "odd", ID: id, Token: token}}})
		require.Contains(t, f.Until("synced odd"), "full odd")
	}
}

func TestFeedResumesAtAnotherNode(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l := lab(t, func(cfg *kvnode.Config) { cfg.HTTP = "127.0.0.1:0" }, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	must(a.CreateTable(ctx, "t", kv.TableOptions{}))
	setKey(t, a, "t", "kept", "1")
	setKey(t, a, "t", "gone", "1")
	tokenOfNow(ctx, t, b, "t")
	f := feedClientOf(t, a, "").follow(t, "t")
	require.Equal(t, []feed.Core{{Name: "a", HTTP: a.HTTPAddr(), IsReached: true}, {Name: "b", HTTP: b.HTTPAddr(), IsReached: true}}, f.First.Cluster.Cores)

	// A table that has just been created cannot be resumed yet, so this takes fresh tokens until it can.
	for i, atB := 0, feedClientOf(t, b, ""); ; i++ {
		setKey(t, a, "t", "gone", strconv.Itoa(i))
		f.Sync()
		must(a.Delete(ctx, "t", []string{"gone"}))
		if lines := atB.open(t, f.Resumption("t")).Until("synced t"); !slices.Contains(lines, "full t") {
			require.Contains(t, lines, "catch-up t -gone")
			require.NotContains(t, lines, "catch-up t kept=1")
			return
		}
	}
}

func TestFeedFollowsTheRightsOfItsUser(t *testing.T) {
	t.Parallel()
	ctx, cfg, root, anna := testContext(t), local(t, "a"), newTokenUser("root", "admin"), newTokenUser("anna", "read")
	reading := func(tables string) string {
		limited := anna
		limited.line = strings.Replace(anna.line, "['*']", tables+", requests_per_second: 1", 1)
		return usersText(root, limited)
	}
	cfg.UsersFile = fileWith(t, reading("[carts]"))
	n := open(t, cfg)
	reload := func(text string) {
		overwrite(t, cfg.UsersFile, text)
		must(n.Reload(ctx, cfg))
	}
	for _, table := range []string{"carts", "payroll"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{}))
	}
	require.ErrorContains(t, errOf(feedClientOf(t, n, "").post(ctx, "/v1/feed", feed.Request{}.Encode())), "401 Unauthorized")
	f := feedClientOf(t, n, anna.token).open(t, feed.Request{Tables: feed.Selection{"*"}})
	require.Equal(t, []string{"begin carts", "full carts", "synced carts"}, f.Until("synced carts"))
	for i := range 5 { // more than the user's rate allows
		setKey(t, n, "payroll", "k", strconv.Itoa(i))
		require.Empty(t, f.Sync())
	}
	require.ErrorContains(t, feedClientOf(t, n, root.token).sync(ctx, f.First.Feed, feed.Sync{ID: 9}), "404 Not Found")

	reload(reading("[payroll]"))
	setKey(t, n, "carts", "k", "1")
	require.Equal(t, []string{"forbidden carts", "begin payroll", "full payroll", "catch-up payroll k=4", "synced payroll"}, f.Until("synced payroll"))
	reload(usersText(root))
	require.Equal(t, feed.Unauthorized, f.Refusal())
}

func TestFeedIsRefusedUntilTheNodeIsReady(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	cfg.AwaitOthers, cfg.ReadyWait = true, testTimeout
	require.ErrorContains(t, errOf(feedClientOf(t, open(t, cfg), "").post(ctx, "/v1/feed", feed.Request{}.Encode())), "not_ready")
}

// viewAt is a view of the strong tables that has only a state.
type viewAt struct {
	feed.StrongView
	state feed.StrongState
}

func (v viewAt) State() feed.StrongState { return v.state }

func (viewAt) Close() {}

func TestFeedWaitsForAStrongReplicaThatIsStillStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		directory := backend.TableDirectory{Origin: 7, Version: 5, Voters: 1, Names: []string{"bank"}}
		require.NoError(t, c.Node("a").NoteCensus(t.Context(), directory))
		for state, want := range map[feed.StrongState][]string{
			{History: 7, Version: 4, Staleness: kv.Forever}:  {"bank"},
			{History: 7, Version: 5, Staleness: kv.Forever}:  nil,
			{History: 7, Version: 4, Staleness: time.Second}: nil,
		} {
			source := nodesource.Source{Engine: c.Node("a").Engine, StrongView: func() feed.StrongView { return viewAt{state: state} }}
			view, pending := source.Strong()
			require.Equal(t, want, pending)
			require.Equal(t, want == nil, view != nil)
		}
	})
}
