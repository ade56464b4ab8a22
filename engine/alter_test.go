package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func alter(t *testing.T, n *enginetest.Node, o engine.TableOptions) {
	t.Helper()
	_, err := n.AlterTable(t.Context(), "t", o)
	require.NoError(t, err)
}

func created(t *testing.T, n *enginetest.Node) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "t", engine.TableOptions{})
	require.NoError(t, err)
}

func TestOptionsOfATableChangeAtAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		c.Converge()
		created(t, c.Node("a"))
		_, err := putTo(t, c.Node("a"), "k", "v", engine.AckAll)
		require.NoError(t, err)
		change := engine.TableOptions{Ack: engine.AckLocal, Unresolved: engine.LWW, Deletes: engine.VisibleDeletes, Handler: "other"}
		alter(t, c.Node("b"), change)
		alter(t, c.Node("a"), engine.TableOptions{}) // changes nothing
		want := engine.TableOptions{Type: engine.Set, Ack: engine.AckLocal, Unresolved: engine.LWW, Deletes: engine.VisibleDeletes, Handler: "other"}
		c.Start("late")
		c.Converge()
		for _, name := range []string{"a", "b", "late"} {
			require.Equal(t, want, info(t, c.Node(name), "t").Options, name)
			require.Equal(t, "v", c.Node(name).Value(t.Context(), "t", "k"))
		}

		_, err = c.Node("a").CreateTable(t.Context(), "t", want)
		require.NoError(t, err, "it is there with these options")
		_, err = c.Node("a").CreateTable(t.Context(), "t", engine.TableOptions{})
		require.ErrorIs(t, err, engine.ErrTableExists)

		require.NoError(t, c.Node("a").DropTable(t.Context(), "t"))
		created(t, c.Node("a"))
		require.Equal(t, engine.AckAll, info(t, c.Node("b"), "t").Options.Ack, "it is another table")
	})
}

func TestBothSidesOfASplitAlterATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		c.Converge()
		created(t, c.Node("a"))
		isolate(c)
		c.Pass(2 * time.Second)
		alter(t, c.Node("a"), engine.TableOptions{Ack: engine.AckLocal, Unresolved: engine.LWW})
		c.Pass(time.Second)
		alter(t, c.Node("b"), engine.TableOptions{Ack: engine.AckOne, Handler: "max"})
		c.Converge()
		for _, name := range []string{"a", "b"} {
			o := info(t, c.Node(name), "t").Options
			require.Equal(t, engine.AckOne, o.Ack, "the later one")
			require.Equal(t, engine.LWW, o.Unresolved)
			require.Equal(t, "max", o.Handler)
		}
	})
}

func TestWhatATableWasAlteredToOutlivesItsProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var disc enginetest.Disc
		require.NoError(t, c.Start("a", disc.Use).AwaitReady(t.Context()))
		createOnDisc(t, c.Node("a"))
		alter(t, c.Node("a"), engine.TableOptions{Sync: engine.SyncNever, Unresolved: engine.LWW})
		c.Pass(time.Second)
		c.Crash("a")
		require.NoError(t, c.Start("a", disc.Use).AwaitReady(t.Context()))
		o := info(t, c.Node("a"), "t").Options
		require.Equal(t, engine.SyncNever, o.Sync)
		require.Equal(t, engine.LWW, o.Unresolved)
		alter(t, c.Node("a"), engine.TableOptions{Sync: engine.SyncAlways})
		require.Empty(t, info(t, c.Node("a"), "t").Options.Sync)
	})
}

func TestOptionsThatCannotChangeAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("old", ofRelease(3)).AwaitReady(t.Context()))
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		_, err := c.Node("a").AlterTable(t.Context(), "t", engine.TableOptions{Ack: engine.AckOne})
		require.ErrorIs(t, err, engine.ErrNoTable)
		created(t, c.Node("a"))
		for told, o := range map[string]engine.TableOptions{
			"create another table":       {Type: engine.OrderedSet},
			"replicated stays so":        {Local: true},
			"stays where it was":         {Storage: engine.OnDisc},
			"has no disc":                {Sync: engine.SyncNever},
			`ack "some"`:                 {Ack: "some"},
			`handler "?": bad plugin na`: {Handler: "?"},
		} {
			_, err = c.Node("a").AlterTable(t.Context(), "t", o)
			require.ErrorIs(t, err, engine.ErrBadOption, told)
			require.ErrorContains(t, err, told)
		}
		_, err = c.Node("a").AlterTable(t.Context(), "t", engine.TableOptions{Ack: engine.AckOne})
		require.ErrorIs(t, err, kv.ErrOldMembers)
		alter(t, c.Node("a"), engine.TableOptions{Type: engine.Set, Storage: engine.InMemory, Ack: engine.AckAll}) // as it is
	})
}
