package redisapis_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
)

// jsonMergeFile writes the module of json-merge to a file.
func jsonMergeFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "handler.wasm")
	handler, _ := builtin.Find("json-merge")
	require.NoError(t, os.WriteFile(file, handler.Module(), 0o600))
	return file
}

// testExport runs json-merge on the three exported conflicts of a table, and returns the fixtures.
func testExport(t *testing.T, n *kvnode.Node, table string) string {
	t.Helper()
	fixtures, _ := command(t, n, "", "conflict export --want --table "+table)
	file := filepath.Join(t.TempDir(), "fixtures.json")
	require.NoError(t, os.WriteFile(file, []byte(fixtures), 0o600))
	shown, said := command(t, n, "", "plugin test --fixtures "+file+" "+jsonMergeFile(t))
	require.Equal(t, 3, strings.Count(shown, "ok  "+table), shown+said)
	return fixtures
}

func TestJSONMergeDecidesWholeValuesInTwoSuccessiveSplits(t *testing.T) {
	t.Parallel()
	l, a, b := openPair(t)
	ctx, c := t.Context(), clientOf(t, a.HTTPAddr())
	_, said := command(t, a, "", "table create t --type redis --handler json-merge --merge whole")
	created, err := c.Table(ctx, "t")
	require.NoError(t, err, said)
	require.Equal(t, kv.MergeWhole, created.Active.Merge)
	must(c.CreateTable(ctx, "together", kv.TableOptions{Type: kv.Redis, Handler: "json-merge"}))
	must(c.AlterTable(ctx, "together", kv.TableOptions{Merge: kv.MergeWhole, HandlerConfig: new(`{"":"newest"}`)}))
	must(c.CreateTable(ctx, "plain", kv.TableOptions{Type: kv.Redis, Handler: "json-merge"}))
	send(t, a, "t", "HSET cart tea 1 jam 1; SADD tags old; HSET session user ann")
	send(t, a, "together", "HSET ann city Bonn zip 53111")
	send(t, a, "plain", "HSET ann city Bonn; SADD tags old; INCR n")
	split := func(atA, atB map[string]string) {
		duringSplit(t, l, func() {
			for table, commands := range atA {
				send(t, a, table, commands)
			}
			<-time.After(2 * time.Millisecond) // within one millisecond, the clocks of two nodes have no order
			for table, commands := range atB {
				send(t, b, table, commands)
			}
		})
	}
	split(map[string]string{
		"t": "HDEL cart jam; HSET cart tea 2; SADD tags \xff; DEL session", "together": "HSET ann city Kiel zip 24103", "plain": "HSET ann a 1; SADD tags a; INCR n",
	}, map[string]string{
		"t": "HSET cart egg 6 tea 3; SADD tags \xfe; SREM tags old; HSET session seen 1", "together": "HSET ann zip 53113", "plain": "HSET ann b 1; SADD tags b; INCR n",
	})
	const binary = " tags=[\"\ufffd\",\"\ufffd\"]"
	for _, n := range []*kvnode.Node{a, b} {
		awaitContents(t, n, "t", `cart={"egg":"6","tea":"3"} session={"seen":"1","user":"ann"}`+binary)
		awaitContents(t, n, "together", `ann={"city":"Bonn","zip":"53113"}`)
		awaitContents(t, n, "plain", `ann={"a":"1","b":"1","city":"Bonn"} n=3 tags=["a","b","old"]`)
	}
	conflict := must(c.Conflict(ctx, must(c.Get(ctx, "t", "cart")).Conflict))
	require.Equal(t, []string{"/tea"}, conflict.Overlaps)
	require.Equal(t, `"2"`, string(conflict.Details[0].Sides[0].Value))
	require.Equal(t, kv.HashValue, conflict.Base.Type)
	require.Contains(t, testExport(t, a, "t"), `cart\u0000hash,hash,hash`)
	require.Contains(t, testExport(t, a, "plain"), `n\u0000counter,counter,counter`)
	shown, _ := command(t, a, "", "conflict replay --module "+jsonMergeFile(t)+" "+must(c.Get(ctx, "plain", "ann")).Conflict)
	require.Regexp(t, `after .*"a":"1"`, shown)
	for key, text := range map[string]string{"ann": `{"city":"Ulm"}`, "tags": `["new"]`, "n": "7"} {
		_, said := command(t, a, "", "conflict resolve --value "+text+" "+must(c.Get(ctx, "plain", key)).Conflict)
		require.Empty(t, said)
	}
	send(t, b, "plain", "HSET ann zip 1; SADD tags more; INCR n")
	awaitContents(t, a, "plain", `ann={"city":"Ulm","zip":"1"} n=8 tags=["more","new"]`)

	split(map[string]string{"t": "HDEL cart egg; SREM tags \xfe; DEL session", "together": "HSET ann zip 53115"},
		map[string]string{"t": "HSET cart fig 1; SADD tags new; EXPIRE session 3000", "together": "HSET ann city Ulm zip 89073"})
	const want = `cart={"fig":"1","tea":"3"} tags=["new","` + "\ufffd" + `"]`
	for _, n := range []*kvnode.Node{a, b} {
		awaitContents(t, n, "t", want)
		awaitContents(t, n, "together", `ann={"city":"Ulm","zip":"89073"}`)
	}
	for _, line := range []string{"conflict replay --table t", "conflict replay --table t --module " + jsonMergeFile(t)} {
		shown, _ := command(t, a, "", line)
		require.Regexp(t, `replayed +[56]\nchanged +0`, shown)
	}

	restored := open(t)
	must(restored.Restore(ctx, bytes.NewReader(backupOf(t, a))))
	require.Equal(t, want, contents(ctx, restored, "t"))
	require.Equal(t, kv.HashValue, must(restored.Get(ctx, "t", "cart")).Type)
	require.Equal(t, kv.MergeWhole, must(restored.Table(ctx, "t")).Active.Merge)
	require.Equal(t, kv.MergeSiblings, must(restored.Table(ctx, "plain")).Active.Merge)

	must(c.AlterTable(ctx, "together", kv.TableOptions{Merge: kv.MergeSiblings}))
	require.Equal(t, `ann={"city":"Ulm","zip":"89073"}`, contents(ctx, a, "together"), "leaving the mode settles")
}

func TestJSONMergeAddsIncrementsAndMergesPlainText(t *testing.T) {
	t.Parallel()
	l, a, b := openPair(t)
	ctx, c := t.Context(), clientOf(t, a.HTTPAddr())
	rules := map[string]string{"t": "", "newest": `{"":"newest"}`, "sum": `{"":"sum"}`, "manual": `{"":"manual"}`}
	for table, config := range rules {
		must(c.CreateTable(ctx, table, kv.TableOptions{Type: kv.Redis, Handler: "json-merge", Merge: kv.MergeWhole, HandlerConfig: &config}))
		send(t, a, table, "HSET cart tea 1 note x; SET n 10; SET motto old; SADD tags old")
	}
	splitAndCheck := func(want string) {
		duringSplit(t, l, func() {
			for _, n := range []*kvnode.Node{a, b} {
				for table := range rules {
					for range 2 {
						send(t, n, table, "HINCRBY cart tea 1; HINCRBY cart jam 2; HINCRBYFLOAT cart kg 0.25; INCR n; INCR new")
					}
				}
				name := map[*kvnode.Node]string{a: "ann", b: "bob"}[n]
				send(t, n, "t", "SADD tags "+name+"; SET motto "+name)
				send(t, n, "manual", "SET motto "+name)
				<-time.After(2 * time.Millisecond) // within one millisecond, the clocks of two nodes have no order
			}
		})
		for _, n := range []*kvnode.Node{a, b} {
			awaitContents(t, n, "t", strings.Replace(want, "old", "bob", 1)+` tags=["ann","bob","old"]`)
			awaitContents(t, n, "newest", want+` tags=["old"]`)
			awaitContents(t, n, "sum", want+` tags=["old"]`)
			awaitContents(t, n, "manual", strings.Replace(want, "old", "bob", 1)+` tags=["old"]`)
		}
	}
	splitAndCheck(`cart={"jam":"8","kg":"1","note":"x","tea":"5"} motto=old n=14 new=4`)
	require.Empty(t, must(c.Get(ctx, "t", "cart")).Overlaps)
	require.Equal(t, kv.Failed, must(c.Get(ctx, "manual", "motto")).State)
	motto := must(c.Get(ctx, "t", "motto"))
	require.Equal(t, kv.Resolved, motto.State)
	require.Equal(t, []string{""}, must(c.Conflict(ctx, motto.Conflict)).Overlaps)
	send(t, a, "t", "APPEND motto !")
	splitAndCheck(`cart={"jam":"16","kg":"2","note":"x","tea":"9"} motto=old n=18 new=8`)
	shown, _ := command(t, a, "", "conflict replay --table t")
	require.Regexp(t, `replayed +[1-9]\d*\nchanged +0`, shown)
}

func TestOnlyAnEventualRedisTableGetsWholeValues(t *testing.T) {
	t.Parallel()
	n, ctx := open(t), t.Context()
	for _, o := range []kv.TableOptions{
		{Merge: kv.MergeWhole},
		{Merge: kv.MergeWhole, Type: kv.Redis, Evict: kv.EvictLRU},
		{Merge: kv.MergeWhole, Type: kv.Redis, Consistency: kv.Strong, Storage: kv.InMemory},
		{Merge: kv.MergeThreeWay, Type: kv.Redis},
	} {
		o.Handler = "lww"
		require.ErrorIs(t, errOf(n.CreateTable(ctx, "t", o)), kv.ErrBadOption, "%+v", o)
	}
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "t", kv.TableOptions{Type: kv.Redis, Merge: kv.MergeWhole})), kv.ErrNoPlugin)
	must(n.CreateTable(ctx, "t", kv.TableOptions{Type: kv.Redis, Handler: "lww", Merge: kv.MergeWhole}))
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "t", kv.TableOptions{Type: kv.Redis, Handler: "lww", Merge: kv.MergeSiblings})), kv.ErrTableExists)
	require.ErrorIs(t, errOf(n.AlterTable(ctx, "t", kv.TableOptions{Evict: kv.EvictLRU})), kv.ErrBadOption)
	require.Equal(t, kv.MergeWhole, must(n.Activate(ctx, "t", "max")).Merge, "another handler keeps the mode")
	require.Equal(t, kv.MergeSiblings, must(n.AlterTable(ctx, "t", kv.TableOptions{Merge: kv.MergeSiblings})).Active.Merge)
	require.Equal(t, kv.MergeWhole, must(n.Rollback(ctx, "t")).Merge)
}
