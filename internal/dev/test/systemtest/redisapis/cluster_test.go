package redisapis_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

func openPair(t *testing.T, configure ...func(*kvnode.Config)) (l *kvnode.Lab, a, b *kvnode.Node) {
	t.Helper()
	cluster := rand.Text() // so that no other test's node can join through a reused port
	l = must(kvnode.OpenLab(t.Context(), []string{"a", "b"}, func(c *kvnode.Config) {
		c.Cluster, c.RESP = cluster, loopback
		for _, change := range configure {
			change(c)
		}
	}))
	t.Cleanup(func() { require.NoError(t, l.Close(context.WithoutCancel(t.Context()))) })
	return l, l.Node("a"), l.Node("b")
}

func duringSplit(t *testing.T, l *kvnode.Lab, do func()) {
	t.Helper()
	l.Cut([]string{"a"}, []string{"b"})
	require.NoError(t, l.AwaitPeers(t.Context(), "a", 0))
	require.NoError(t, l.AwaitPeers(t.Context(), "b", 0))
	do()
	l.Heal()
	require.NoError(t, l.AwaitWhole(t.Context()))
}

func TestConflictsAreShownReplayedAndEndedWithTheirTypes(t *testing.T) {
	t.Parallel()
	l, a, b := openPair(t)
	ctx, c := t.Context(), clientOf(t, a.HTTPAddr())
	must(a.CreateTable(ctx, "t", kv.TableOptions{Type: kv.Redis}))
	must(a.InstallPlugin(ctx, "largest", examples.Max(), kv.Limits{}))
	must(a.ActivateShadow(ctx, "t", "largest"))
	duringSplit(t, l, func() {
		send(t, a, "t", "INCRBY counter 3; HSET hash f 9 a 1; SADD set a; SET string 9; EXPIRE string 3000")
		<-time.After(2 * time.Millisecond) // within one millisecond, the clocks of two nodes have no order
		send(t, b, "t", "INCRBY counter 4; HSET hash f 2; SADD set b; SET string 2")
	})
	for _, n := range []*kvnode.Node{a, b} {
		awaitContents(t, n, "t", `counter=7 hash={"a":"1","f":"2"} set=["a","b"] string=2`)
	}
	require.Eventually(t, func() bool {
		all, err := c.Conflicts(ctx)
		return err == nil && len(all) == 4
	}, time.Minute, 10*time.Millisecond)
	replayed := map[string]string{}
	for _, r := range must(c.Replay(ctx, kv.ReplayQuery{Table: "t", Plugin: "largest"})) {
		replayed[r.Key] = string(r.After.Value)
	}
	require.Equal(t, map[string]string{"hash": `{"a":"1","f":"9"}`, "string": "9", "counter": "4", "set": `["b"]`}, replayed)
	_, said := command(t, a, "", "conflict export --table t")
	require.Contains(t, said, "4 conflicts written")
	for _, line := range []string{"explain t hash", "plugin shadow t", "conflict ls", "scan t"} {
		shown, said := command(t, a, "", line+" --output json")
		require.NotEmpty(t, shown, said)
		require.NotContains(t, shown, "base64", line)
	}

	must(c.Resolve(ctx, must(c.Get(ctx, "t", "set")).Conflict, kv.Resolution{Pick: 1}))
	must(c.Settle(ctx, "t"))
	send(t, a, "t", "INCR counter; HDEL hash a; SADD set c")
	awaitContents(t, a, "t", `counter=8 hash={"f":"2"} set=["a","c"] string=2`)
	require.NoError(t, a.DropTable(ctx, "t"))
	for _, conflict := range must(c.Conflicts(ctx)) {
		require.EqualValues(t, conflict.Key, conflict.Type)
		require.EqualValues(t, conflict.Key, conflict.Versions[0].Type)
	}
}

func TestTablesOfTwoTypesKeepAllKeysAfterANetworkSplit(t *testing.T) {
	t.Parallel()
	l, a, b := openPair(t)
	ctx, long := t.Context(), strings.Repeat("x", 200)
	must(a.CreateTable(ctx, "first", kv.TableOptions{}))
	duringSplit(t, l, func() {
		for table, o := range map[string]kv.TableOptions{"ordinary": {Type: kv.OrderedSet, TTL: "1h"}, "owned": {Owned: "1m"}, "content": {Copies: 1}} {
			must(a.CreateTable(ctx, table, o))
			require.NoError(t, a.Set(ctx, table, "a/z", []byte(long)))
			create(t, b, table, kv.Eventual)
		}
	})
	for _, n := range []*kvnode.Node{a, b} {
		awaitContents(t, n, "ordinary", "a/z="+long+" "+everyTypeShown)
		awaitContents(t, n, "owned", "a/z="+long+" "+everyTypeShown)
		awaitContents(t, n, "content", "a/z= "+everyTypeShown) // a scan omits a long value
	}
	must(a.Expire(ctx, "content", "a/z", time.Hour))
	must(a.AlterTable(ctx, "content", kv.TableOptions{Copies: 2}))
	restored := open(t)
	must(restored.Restore(ctx, bytes.NewReader(backupOf(t, a))))
	require.Equal(t, "a/z= "+everyTypeShown, contents(ctx, restored, "content"))
	require.Equal(t, long, string(must(restored.Get(ctx, "content", "a/z")).Value))
}

func TestBackupCarriesWhatDeletesHaveSeen(t *testing.T) {
	t.Parallel()
	l, a, b := openPair(t)
	must(a.CreateTable(t.Context(), "t", kv.TableOptions{Type: kv.Redis}))
	duringSplit(t, l, func() {
		send(t, a, "t", "HSET cart tea 1; SET n 0; INCRBY n 3")
		send(t, b, "t", "HSET cart jam 1; SET n 0; INCRBY n 4")
		must(b.Delete(t.Context(), "t", []string{"cart"}))
	})
	awaitContents(t, a, "t", `cart={"tea":"1"} n=7`)
	restored := open(t)
	must(restored.Restore(t.Context(), bytes.NewReader(backupOf(t, a))))
	require.Equal(t, `cart={"tea":"1"} n=7`, contents(t.Context(), restored, "t"))
}

func TestAnyNodeClearsALargeTable(t *testing.T) {
	t.Parallel()
	// On a busy machine, a home needs more than 1.2 s to answer a batch of 10,000 deletes. By
	// default it would then count as unresponsive, and the clear would fail.
	_, a, b := openPair(t, func(c *kvnode.Config) { c.StaleAfter = time.Minute })
	items := make([]kv.KV, testsize.Pick(100, 100_000))
	for i := range items {
		items[i].Key = strconv.Itoa(i)
	}
	create(t, a, "t", kv.Eventual)
	for _, n := range []*kvnode.Node{a, b} {
		for batch := range slices.Chunk(items, 1000) {
			must(n.Put(t.Context(), "t", batch))
		}
		require.NoError(t, n.ClearTable(t.Context(), "t"))
		awaitContents(t, a, "t", "")
		awaitContents(t, b, "t", "")
	}
}
