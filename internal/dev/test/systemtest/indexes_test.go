package systemtest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

func byTags() kv.Index { return kv.Index{Field: "tags", Each: true} }

type pager interface {
	ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error)
}

// pagedKeys reads a query one entry at a time, from the given stores in turn.
func pagedKeys(t *testing.T, table string, q kv.Query, from ...pager) string {
	t.Helper()
	var keys []string
	for q.Limit = 1; len(keys) == 0 || q.After != ""; {
		page, err := from[len(keys)%len(from)].ScanPage(testContext(t), table, q)
		require.NoError(t, err)
		if len(page.Entries) == 0 {
			break
		}
		keys, q.After = append(keys, page.Entries[0].Key), page.Next
	}
	return strings.Join(keys, " ")
}

func putPosts(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	require.NoError(t, putPairs(testContext(t), n, table,
		`a={"tags":["go","db","go"]}`, `b={"tags":["db",7,["go"]]}`, `c={"tags":"go"}`, `d={"tags":[]}`, `e=text`))
}

// requirePosts checks the index byTags of the values of putPosts.
func requirePosts(t *testing.T, table string, from ...pager) {
	t.Helper()
	all := kv.IndexQuery{Field: "tags", From: kv.Null{}}
	for q, want := range map[kv.Query]string{
		{Index: all}:                                                "b a b a c",
		{Index: all, Reverse: true}:                                 "c a b a b",
		{Index: all, Prefix: "a", KeysOnly: true}:                   "a a",
		{Index: all, Value: "*7*"}:                                  "b b",
		{Index: kv.IndexQuery{Field: "tags", Equal: "go"}}:          "a c",
		{Index: kv.IndexQuery{Field: "tags", From: "db", To: "go"}}: "a b",
	} {
		require.Equal(t, want, pagedKeys(t, table, q, from...), "%+v", q)
	}
}

func manyTags(n int) []byte {
	tags := make([]int, n)
	for i := range tags {
		tags[i] = i
	}
	return must(json.Marshal(map[string]any{"tags": tags}))
}

func TestEachIndexesArraysAlikeInBothKindsOfTable(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	n := open(t, cfg)
	kinds := map[string]kv.TableOptions{"eventual": {Storage: kv.OnDisk}, "local": {Local: true, Storage: kv.OnDisk}, "strong": strongOfType(kv.Set)}
	for table, o := range kinds {
		must(n.CreateTable(ctx, table, o))
		putPosts(t, n, table)
		require.NoError(t, buildIndex(ctx, n, table, kv.Index{Field: "tags"}))
		require.Equal(t, "c", pagedKeys(t, table, indexQuery("tags", nil), n), "without each, arrays are skipped")
		require.ErrorIs(t, buildIndex(ctx, n, table, byTags()), kv.ErrIndexExists)
		require.NoError(t, errors.Join(n.DropIndex(ctx, table, "tags"), buildIndex(ctx, n, table, byTags())))
		requirePosts(t, table, n)

		require.NoError(t, n.Set(ctx, table, "a", manyTags(kv.MaxIndexRows)))
		require.Equal(t, kv.MaxIndexRows+3, must(n.Count(ctx, table, indexQuery("tags", nil))))
		if err := n.Set(ctx, table, "a", manyTags(kv.MaxIndexRows+1)); table == "strong" {
			require.ErrorIs(t, err, kv.ErrTxnTooLarge)
		} else {
			require.NoError(t, err)
			require.Equal(t, kv.MaxIndexRows+3, must(n.Count(ctx, table, indexQuery("tags", nil))))
			require.Equal(t, 1, must(n.Table(ctx, table)).Indexes[0].TruncatedKeys)
		}
		putPosts(t, n, table)
		requirePosts(t, table, n)
		require.Equal(t, []int{5}, indexRows(ctx, n, table))
	}
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	require.True(t, bytes.HasPrefix(backup.Bytes(), []byte("kvnode backup 1.8\n")))
	closeNode(t, n)
	restarted, restored := open(t, cfg), open(t, configWithDir(t, "b", t.TempDir()))
	must(restored.Restore(ctx, bytes.NewReader(backup.Bytes())))
	for table := range kinds {
		requirePosts(t, table, restarted)
		requirePosts(t, table, restored)
	}
}

func TestUniqueIndexWithEachGivesEveryElementToOneKey(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "t", strongOfType(kv.Set)))
	require.NoError(t, buildIndex(ctx, n, "t", kv.Index{Field: "tags", Each: true, Unique: true}))
	require.NoError(t, putPairs(ctx, n, "t", `a={"tags":[1,2,2,null]}`, `b={"tags":[3,null]}`))
	require.ErrorIs(t, putPairs(ctx, n, "t", `b={"tags":[3,2]}`), kv.ErrDuplicate)
	require.NoError(t, putPairs(ctx, n, "t", `a={"tags":[1]}`))
	require.NoError(t, putPairs(ctx, n, "t", `b={"tags":[3,2]}`))
	require.Equal(t, "a b b", pagedKeys(t, "t", indexQuery("tags", nil), n))
}

func TestIndexFindsWhatOnlyTheMergedDocumentHas(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "users", kv.TableOptions{Handler: "json-merge"}))
	require.NoError(t, errors.Join(buildIndex(ctx, n, "users", byCity()), buildIndex(ctx, n, "users", kv.Index{Field: "age"})))
	require.NoError(t, n.Set(ctx, "users", "anna", []byte(`{"age":30,"city":"Oslo"}`)))
	read := must(n.Get(ctx, "users", "anna"))
	for _, edit := range []string{`{"age":30,"city":"Lima"}`, `{"age":31,"city":"Oslo"}`} {
		must(n.Put(ctx, "users", []kv.KV{{Key: "anna", Value: []byte(edit)}}, kv.WithContext(read.Context)))
	}
	for q, want := range map[kv.Query]string{
		indexQuery("city", "Lima"): "anna", indexQuery("age", 31): "anna", indexQuery("city", "Oslo"): "", indexQuery("age", 30): "",
	} {
		require.Equal(t, want, pagedKeys(t, "users", q, n), q.Index)
	}
}

func TestIndexFollowsAChangeOfOnlyTheHandlerConfiguration(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "votes", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/n":"sum"}`)}))
	require.NoError(t, errors.Join(buildIndex(ctx, n, "votes", kv.Index{Field: "n"}), n.Set(ctx, "votes", "k", []byte(`{"n":10}`))))
	read := must(n.Get(ctx, "votes", "k"))
	for _, edit := range []string{`{"n":13}`, `{"n":11}`} {
		must(n.Put(ctx, "votes", []kv.KV{{Key: "k", Value: []byte(edit)}}, kv.WithContext(read.Context)))
	}
	require.Equal(t, "k", pagedKeys(t, "votes", indexQuery("n", 14), n))
	must(n.AlterTable(ctx, "votes", kv.TableOptions{HandlerConfig: new(`{"/n":"max"}`)}))
	require.Equal(t, "k", pagedKeys(t, "votes", indexQuery("n", 13), n))
	must(n.Rollback(ctx, "votes"))
	require.Equal(t, "k", pagedKeys(t, "votes", indexQuery("n", 14), n))
	require.Equal(t, []int{1}, indexRows(ctx, n, "votes"))
}

func TestIndexOfAnOwnedTableLosesTheRowsOfAnOwnerThatIsGone(t *testing.T) {
	t.Parallel()
	l := lab(t, func(*kvnode.Config) {}, "a", "b")
	a, b, ctx := l.Node("a"), l.Node("b"), testContext(t)
	awaitConverged(t, a, b)
	must(a.CreateTable(ctx, "hosts", kv.TableOptions{Owned: "1h"}))
	require.NoError(t, buildIndex(ctx, a, "hosts", byCity()))
	awaitConverged(t, a, b)
	setKey(t, a, "hosts", "a/web", `{"city":"Oslo"}`)
	setKey(t, b, "hosts", "b/web", `{"city":"Oslo"}`)
	awaitKeys := func(want string) {
		retryUntil(t, nil, func() error {
			if got := pagedKeys(t, "hosts", indexQuery("city", "Oslo"), a); got != want {
				return fmt.Errorf("found %q, and not %q", got, want)
			}
			return nil
		})
	}
	awaitKeys("a/web b/web")
	closeNode(t, b)
	awaitKeys("a/web")
}

func TestReadReplicaAnswersLookupsFromItsOwnCopy(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for _, table := range []string{"early", "late"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{}))
		require.NoError(t, putPairs(ctx, n, table, `a={"tags":["old"],"city":1}`, `gone={"tags":["go"]}`))
	}
	require.NoError(t, errors.Join(buildIndex(ctx, n, "early", byTags()), buildIndex(ctx, n, "early", byCity())))
	must(n.CreateTable(ctx, "own", kv.TableOptions{Local: true}))
	library := openReplica(t, readreplica.Config{Cores: []string{n.HTTPAddr()}, Tables: []string{"early", "late"}})
	server := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, HTTP: "127.0.0.1:0", Tables: []string{"*"}}))
	t.Cleanup(func() { require.NoError(t, server.Close(context.WithoutCancel(ctx))) })
	client := must(rest.NewClient(server.HTTPAddr()))
	t.Cleanup(client.Close)
	require.NoError(t, errors.Join(library.AwaitReady(ctx), server.AwaitReady(ctx)))

	must(library.AddIndex(ctx, "late", byTags()))
	require.NoError(t, errors.Join(library.DropIndex(ctx, "early", "city"), buildIndex(ctx, n, "own", byTags())))
	require.ErrorIs(t, errOf(library.Count(ctx, "early", indexQuery("city", 1))), kv.ErrNoIndex)
	for _, table := range []string{"early", "late"} {
		putPosts(t, n, table)
		must(n.Delete(ctx, table, []string{"gone"}))
	}
	require.NoError(t, errors.Join(library.Sync(ctx), server.Sync(ctx)))
	requirePosts(t, "early", library, n, client)
	must(server.Put(ctx, "own", []kv.KV{{Key: "k", Value: manyTags(2)}}))
	require.Equal(t, "k k", pagedKeys(t, "own", indexQuery("tags", nil), client))

	closeNode(t, n)
	for _, table := range []string{"early", "late"} {
		requirePosts(t, table, library, client)
		require.Equal(t, 2, must(client.Count(ctx, table, indexQuery("tags", "go"))))
	}
}

// Each writer changes its own key, while the others' lookups and the background task index it too.
func TestWritersFindTheirWritesInTheIndex(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{}))
	must(n.AddIndex(ctx, "t", byCity()))
	results := make([]error, 8)
	var wg sync.WaitGroup
	for w := range results {
		wg.Go(func() {
			for i := 0; i < 200 && results[w] == nil; i++ {
				value := fmt.Sprintf(`{"city":%d}`, w*1000+i)
				results[w] = n.Set(ctx, "t", strconv.Itoa(w), []byte(value))
				if got := listing(n.Scan(ctx, "t", indexQuery("city", w*1000+i))); got != strconv.Itoa(w)+"="+value {
					results[w] = fmt.Errorf("wrote %s, and found %q", value, got)
				}
			}
		})
	}
	wg.Wait()
	require.NoError(t, errors.Join(results...))
}
