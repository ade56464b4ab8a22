package systemtest_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// overlapIn makes two clients set x in the document k, without having seen each other's write.
func overlapIn(t *testing.T, table string, first, second *rest.Client) {
	t.Helper()
	ctx := testContext(t)
	must(first.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte(`{"x":0}`)}}))
	read := must(first.Get(ctx, table, "k")).Context
	must(first.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte(`{"x":"lost"}`)}}, rest.WithContext(read)))
	must(second.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte(`{"x":"won"}`)}}, rest.WithContext(read)))
}

func TestWhatLostIsFoundAfterARestartByThoseWhoMayReadItsTable(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	root, anna, bob := newTokenUser("root", "admin"), newTokenUser("anna", "write"), newTokenUser("bob", "write")
	bob.line = strings.Replace(bob.line, "['*']", "[carts]", 1)
	cfg.UsersFile = fileWith(t, usersText(root, anna, bob))
	n := open(t, cfg)
	for table, second := range map[string]tokenUser{"carts": bob, "secret": root} {
		must(n.CreateTable(ctx, table, kv.TableOptions{Handler: "json-merge"}))
		overlapIn(t, table, anna.at(t, n, ""), second.at(t, n, ""))
		must(n.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte("{}")}}))
	}
	closeNode(t, n)

	n = open(t, cfg)
	asBob := bob.at(t, n, "")
	found := must(asBob.Conflicts(ctx, kv.OnlyOverlaps(), kv.AtMost(1)))
	require.Len(t, found, 1)
	sides := must(asBob.Conflict(ctx, found[0].ID[:8])).Details[0].Sides
	require.Equal(t, `"lost"`, string(sides[0].Value))
	require.Equal(t, []*kv.Author{{Node: "a", User: "anna"}, {Node: "a", User: "bob"}}, []*kv.Author{sides[0].Author, sides[1].Author})
	hidden := must(n.Conflicts(ctx, kv.OfTable("secret")))[0].ID
	require.ErrorIs(t, errOf(asBob.Conflict(ctx, hidden)), kv.ErrNoConflict)
	require.ErrorIs(t, errOf(asBob.Conflicts(ctx, kv.OfTable("carts"), kv.OlderThan(hidden))), kv.ErrNoConflict)
	require.ErrorIs(t, errOf(asBob.Conflicts(ctx, kv.OfTable("secret"))), access.ErrForbidden)
}

func TestTablesInMemoryAreKeptOutOfTheJournalOnDisk(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	n := open(t, cfg)
	for table, storage := range map[string]kv.Storage{"views": kv.InMemory, "carts": kv.OnDisk} {
		must(n.CreateTable(ctx, table, kv.TableOptions{Handler: "json-merge", Storage: storage}))
		overlapIn(t, table, clientOf(t, n), clientOf(t, n))
		must(n.Settle(ctx, table))
	}
	require.Len(t, must(n.Conflicts(ctx, kv.OnlyOverlaps())), 2)
	closeNode(t, n)
	var written []byte // a conflict that is written before its handler has run is in two segments
	for _, segment := range must(filepath.Glob(filepath.Join(cfg.DataDir, "journal", "*"))) {
		written = append(written, must(os.ReadFile(segment))...)
	}
	require.Contains(t, string(written), "carts")
	require.NotContains(t, string(written), "views")
	found := must(open(t, cfg).Conflicts(ctx))
	require.Len(t, found, 1)
	require.Equal(t, "carts", found[0].Table)
	require.Equal(t, kv.Settled, found[0].State)
}

func TestReadersOfNodesAndReplicasAreToldOfOverlaps(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "t", kv.TableOptions{Handler: "json-merge"}))
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}})
	changes := must(clientOf(t, n).Watch(ctx, "t", kv.Pattern{}))
	overlapIn(t, "t", clientOf(t, n), clientOf(t, n))
	for change, err := range changes {
		require.NoError(t, err)
		// While the handler is still being compiled, a watch first sends the siblings without their merged value.
		if len(change.Entry.Siblings) > 1 && change.Entry.State != kv.Unavailable {
			require.Equal(t, []string{"/x"}, change.Entry.Overlaps)
			break
		}
	}
	require.NoError(t, r.Sync(ctx))
	for _, server := range []httpServer{n, r} {
		require.Equal(t, "1", sendRaw(t, server, "GET /v1/tables/t/keys/k").header.Get("Kvnode-Overlaps"))
		require.Equal(t, []string{"/x"}, must(clientOf(t, server).Get(ctx, "t", "k")).Overlaps)
	}
}

func TestVersionsOfRedisClientsNameTheirUsers(t *testing.T) {
	t.Parallel()
	root, anna := newTokenUser("root", "admin"), newTokenUser("anna", "write")
	users := fileWith(t, usersText(root, anna))
	ctx, l := testContext(t), lab(t, func(c *kvnode.Config) { servingRESP(c); c.UsersFile = users }, "a", "b")
	must(l.Node("a").CreateTable(ctx, "r", kv.TableOptions{Type: kv.Redis}))
	for _, name := range []string{"a", "b"} { // one of them forwards its command to the home node
		require.Equal(t, "OK", respAt(t, l.Node(name)).do("AUTH "+anna.token+"; SELECT r; SET "+name+" 1"))
		require.True(t, enginetest.HasTag(must(l.Node(name).Get(ctx, "r", name)).Siblings[0].Stamp), "its timestamp has a tag")
	}
	l.Cut([]string{"a"}, []string{"b"})
	for name, user := range map[string]tokenUser{"a": anna, "b": root} {
		require.NoError(t, l.AwaitPeers(ctx, name, 0))
		require.Equal(t, "OK", respAt(t, l.Node(name)).do("AUTH "+user.token+"; SELECT r; SET k "+name))
	}
	l.Heal()
	await(t, func() bool {
		var users []string
		for _, c := range must(l.Node("a").Conflicts(ctx, kv.OfKey("k"))) {
			for _, v := range c.Versions {
				if v.Author != nil {
					users = append(users, v.Author.User+"@"+v.Author.Node)
				}
			}
		}
		return slices.Contains(users, "anna@a") && slices.Contains(users, "root@b")
	})
}
