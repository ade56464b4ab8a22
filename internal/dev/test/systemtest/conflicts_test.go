package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

// This test follows the base from the store through a module to the client. Without the base, the
// merge could not tell a field that one side changed from one that it left alone.
func TestDocumentThatBothSidesOfASplitChangedIsMergedFieldByField(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	ctx := testContext(t)
	l := lab(t, nil, "a", "b", "c")
	tables := []kv.Deletes{kvnode.HiddenDeletes, kvnode.VisibleDeletes}
	put := func(node, table, value string, ack kv.AckLevel) {
		_, err := l.Node(node).Put(ctx, table, []kvnode.KV{{Key: "doc:1", Value: []byte(value)}}, kvnode.WithAck(ack))
		require.NoError(t, err)
	}
	for _, table := range tables {
		_, err := l.Node("a").CreateTable(ctx, string(table), kvnode.TableOptions{Deletes: table})
		require.NoError(t, err)
		_, err = l.Node("a").InstallPlugin(ctx, string(table), examples.Document(), kvnode.Limits{})
		require.NoError(t, err)
		put("a", string(table), `{"title":"Plum","tags":["fruit"],"size":3}`, kv.AckAll)
	}
	l.Cut([]string{"a"}, []string{"b", "c"})
	require.NoError(t, l.AwaitPeers(ctx, "a", 0))
	for _, table := range tables {
		put("a", string(table), `{"title":"Prune","tags":["fruit"],"size":3}`, kv.AckLocal)
		put("b", string(table), `{"title":"Plum","tags":["fruit","blue"],"size":3}`, kv.AckLocal)
		put("b", string(table), `{"title":"Plum","tags":["fruit","blue"]}`, kv.AckLocal)
	}
	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	for _, table := range tables {
		for _, node := range []string{"a", "b", "c"} {
			var e kvnode.Entry
			isMerged := func() bool {
				var err error
				e, err = l.Node(node).Get(ctx, string(table), "doc:1")
				return err == nil && e.State == kvnode.Resolved
			}
			await(t, isMerged, "deletes %s at %s", table, node)
			require.JSONEq(t, `{"title":"Prune","tags":["fruit","blue"]}`, string(e.Value), "deletes %s at %s", table, node)
		}
	}
}

// This test follows the deleted flag from a client's delete through a module back to the client.
func TestModuleSeesADeleteBesideAValueAndLetsEitherWin(t *testing.T) {
	n := open(t, local(t, "a"))
	ctx := testContext(t)
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{Deletes: kvnode.VisibleDeletes})
	require.NoError(t, err)
	_, err = n.InstallPlugin(ctx, "t", plugintest.Module(t, "deletes"), kvnode.Limits{})
	require.NoError(t, err)
	for key, deleteWins := range map[string]bool{"d: the delete wins": true, "the value wins": false} {
		requireResolved := func(value string, deleteFirst bool) {
			t.Helper()
			e, err := n.Get(ctx, "t", key)
			if deleteWins {
				value = ""
			}
			require.Equal(t, deleteWins, e.Deleted, "%s: %v", key, err)
			require.Equal(t, value, string(e.Value))
			require.Equal(t, kvnode.Resolved, e.State, e.Reason)
			require.Len(t, e.Siblings, 2)
			require.Equal(t, deleteFirst, e.Siblings[0].Deleted)
			require.Equal(t, !deleteFirst, e.Siblings[1].Deleted)
		}
		// The key always keeps a value: a single node removes a lone delete at its next tick.
		must(n.Put(ctx, "t", oneKey(key, "v")))
		original := kvnode.WithContext(must(n.Get(ctx, "t", key)).Context)
		must(n.Put(ctx, "t", oneKey(key, "changed"), original))
		changed := kvnode.WithContext(must(n.Get(ctx, "t", key)).Context)
		must(n.Delete(ctx, "t", []string{key}, original))
		requireResolved("changed", false)
		must(n.Put(ctx, "t", oneKey(key, "changed again"), changed))
		requireResolved("changed again", true)
	}
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	e, err := client.Get(ctx, "t", "the value wins")
	require.NoError(t, err)
	require.True(t, e.Siblings[0].Deleted)
	require.Nil(t, e.Siblings[0].Value)
	require.False(t, e.Siblings[1].Deleted)
}

// This test uses a module that returns its input frame as the merged value.
func TestModuleAndClientsSeeWhetherAConflictHasABase(t *testing.T) {
	n := open(t, local(t, "a"))
	ctx := testContext(t)
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = n.InstallPlugin(ctx, "t", plugintest.Module(t, "echo"), kvnode.Limits{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	put := func(key, value, context string) {
		t.Helper()
		_, err := n.Put(ctx, "t", []kvnode.KV{{Key: key, Value: []byte(value)}}, kvnode.WithContext(context))
		require.NoError(t, err)
	}
	put("was there", "before", "")
	for key, want := range map[string]byte{"was there": abi.FlagBase, "is new": abi.FlagNew} {
		read, _ := n.Get(ctx, "t", key)
		put(key, "one", read.Context)
		put(key, "other", read.Context)
		e, err := client.Get(ctx, "t", key)
		require.NoError(t, err)
		require.Equal(t, want, e.Value[abi.OffFlags], key)
		require.Equal(t, want == abi.FlagNew, e.New)
		require.Equal(t, want == abi.FlagBase, e.Base != nil)
		conflict, err := client.Conflict(ctx, e.Conflict)
		require.NoError(t, err)
		require.Equal(t, want == abi.FlagNew, conflict.New)
	}
}
