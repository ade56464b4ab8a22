package engine_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func alter(t *testing.T, n *enginetest.Node, o kv.TableOptions) {
	t.Helper()
	_, err := n.AlterTable(t.Context(), "t", o)
	require.NoError(t, err)
}

func created(t *testing.T, n *enginetest.Node) {
	t.Helper()
	_, err := n.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
}

func TestOptionsOfATableChangeAtAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		c.Converge()
		created(t, c.Node("a"))
		_, err := putTo(t, c.Node("a"), "k", "v", kv.AckAll)
		require.NoError(t, err)
		_, err = c.Node("a").AlterTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
		require.ErrorContains(t, err, "no connected member has a working disk")
		install(t, c.Node("a"), "other", "union")
		change := kv.TableOptions{Ack: kv.AckLocal, Unresolved: kv.LWW, Deletes: kv.VisibleDeletes, Handler: "other"}
		alter(t, c.Node("b"), change)
		alter(t, c.Node("a"), kv.TableOptions{}) // changes nothing
		want := kv.TableOptions{Type: kv.Set, Ack: kv.AckLocal, Unresolved: kv.LWW, Deletes: kv.VisibleDeletes, Handler: "other"}
		c.Start("late")
		c.Converge()
		for _, name := range []string{"a", "b", "late"} {
			require.Equal(t, want, info(t, c.Node(name), "t").Options, name)
			require.Equal(t, "v", c.Node(name).Value(t.Context(), "t", "k"))
		}

		_, err = c.Node("a").CreateTable(t.Context(), "t", want)
		require.NoError(t, err, "it is there with these options")
		_, err = c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{})
		require.ErrorIs(t, err, kv.ErrTableExists)

		require.NoError(t, c.Node("a").DropTable(t.Context(), "t"))
		created(t, c.Node("a"))
		require.Equal(t, kv.AckAll, info(t, c.Node("b"), "t").Options.Ack, "it is another table")
	})
}

func TestBothSidesOfASplitAlterATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		c.Converge()
		created(t, c.Node("a"))
		install(t, c.Node("a"), "max", "union")
		isolate(c)
		c.Pass(2 * time.Second)
		alter(t, c.Node("a"), kv.TableOptions{Ack: kv.AckLocal, Unresolved: kv.LWW})
		c.Pass(time.Second)
		alter(t, c.Node("b"), kv.TableOptions{Ack: kv.AckOne, Handler: "max"})
		c.Converge()
		for _, name := range []string{"a", "b"} {
			o := info(t, c.Node(name), "t").Options
			require.Equal(t, kv.AckOne, o.Ack, "the later one")
			require.Equal(t, kv.LWW, o.Unresolved)
			require.Equal(t, "max", o.Handler)
		}
	})
}

func TestWhatATableWasAlteredToSurvivesItsProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		var disk enginetest.Disk
		require.NoError(t, c.Start("a", disk.Use).AwaitReady(t.Context()))
		createOnDisk(t, c.Node("a"))
		alter(t, c.Node("a"), kv.TableOptions{Sync: kv.SyncNever, Unresolved: kv.LWW})
		c.Pass(time.Second)
		c.Crash("a")
		require.NoError(t, c.Start("a", disk.Use).AwaitReady(t.Context()))
		o := info(t, c.Node("a"), "t").Options
		require.Equal(t, kv.SyncNever, o.Sync)
		require.Equal(t, kv.LWW, o.Unresolved)
		alter(t, c.Node("a"), kv.TableOptions{Sync: kv.SyncAlways})
		require.Empty(t, info(t, c.Node("a"), "t").Options.Sync)
	})
}

func TestOptionsThatCannotChangeAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		_, err := c.Node("a").AlterTable(t.Context(), "t", kv.TableOptions{Ack: kv.AckOne})
		require.ErrorIs(t, err, kv.ErrNoTable)
		created(t, c.Node("a"))
		for told, o := range map[string]kv.TableOptions{
			"create another table":       {Type: kv.OrderedSet},
			"replicated stays so":        {Local: true},
			`storage "tape"`:             {Storage: "tape"},
			"has no disk":                {Sync: kv.SyncNever},
			`ack "some"`:                 {Ack: "some"},
			`handler "?": bad plugin na`: {Handler: "?"},
		} {
			_, err = c.Node("a").AlterTable(t.Context(), "t", o)
			require.ErrorIs(t, err, kv.ErrBadOption, told)
			require.ErrorContains(t, err, told)
		}
		alter(t, c.Node("a"), kv.TableOptions{Type: kv.Set, Storage: kv.InMemory, Ack: kv.AckAll}) // as it is
	})
}

func TestTableThatWasAlteredToDiskIsOnEachOfThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := onTwoDisks(t)
		c.StartAll("c")
		c.Converge()
		n := c.Node("c")
		created(t, n)
		for i := range 100 {
			_, err := putTo(t, n, "large "+strconv.Itoa(i), strings.Repeat("v", 200_000), kv.AckAll)
			require.NoError(t, err)
		}
		const batch = 100 * time.Millisecond
		b.SetSlow(batch)
		done, keys := make(chan error, 1), 100
		go func() {
			_, err := n.AlterTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
			done <- err
		}()
		for ; len(done) == 0; keys++ {
			began := time.Now()
			_, err := putTo(t, n, strconv.Itoa(keys), "v", kv.AckAll)
			require.NoError(t, err)
			require.Less(t, time.Since(began), 3*batch, "no writer waits for the whole table")
			c.Pass(time.Millisecond)
		}
		require.NoError(t, <-done)
		for _, name := range c.Names() {
			require.Equal(t, kv.OnDisk, info(t, c.Node(name), "t").Options.Storage)
			c.Crash(name)
		}
		for name, disk := range map[string]*enginetest.Disk{"a": a, "b": b} {
			c.Await("ready", c.Start(name, disk.Use).Ready)
			require.Equal(t, keys, info(t, c.Node(name), "t").Keys)
			c.Crash(name)
		}
	})
}

func TestLocalTableIsAlteredToDiskWhereThereIsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, b := onTwoDisks(t)
		c.StartAll("c")
		c.Converge()
		_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Local: true})
		require.NoError(t, err)
		_, err = putTo(t, c.Node("b"), "k", "v", kv.AckLocal)
		require.NoError(t, err)
		_, err = c.Node("c").AlterTable(t.Context(), "t", kv.TableOptions{Storage: kv.OnDisk})
		require.ErrorIs(t, err, kv.ErrBadOption)
		alter(t, c.Node("a"), kv.TableOptions{Storage: kv.OnDisk})
		c.Crash("b")
		c.Await("ready", c.Start("b", b.Use).Ready)
		require.Equal(t, "v", c.Node("b").Value(t.Context(), "t", "k"))
	})
}

func TestTableInMemoryHasNoSyncAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := onTwoDisks(t)
		c.Converge()
		created(t, c.Node("a"))
		has := func(storage kv.Storage, sync kv.Sync) {
			for _, name := range c.Names() {
				o := info(t, c.Node(name), "t").Options
				require.Equal(t, storage, o.Storage, name)
				require.Equal(t, sync, o.Sync, name)
			}
		}
		alter(t, c.Node("a"), kv.TableOptions{Storage: kv.OnDisk, Sync: "1s"})
		has(kv.OnDisk, "1s")
		isolate(c)
		c.Pass(2 * time.Second)
		alter(t, c.Node("a"), kv.TableOptions{Storage: kv.InMemory})
		c.Pass(time.Second)
		alter(t, c.Node("b"), kv.TableOptions{Sync: kv.SyncNever})
		c.Converge()
		has("", "")
		alter(t, c.Node("b"), kv.TableOptions{Storage: kv.OnDisk})
		has(kv.OnDisk, "")
	})
}

func TestAlteredHandlerReplacesOneThatWasActivated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		a := c.Node("a")
		fork(t, a, "k", "1", "2")
		_, err := a.InstallPlugin(t.Context(), "other", []byte("latest"), kv.Limits{})
		require.NoError(t, err)
		_, err = a.Activate(t.Context(), "carts", "other")
		require.NoError(t, err)
		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Handler: "misspelt", Ack: kv.AckOne})
		require.ErrorIs(t, err, kv.ErrNoPlugin)
		require.Equal(t, kv.AckAll, info(t, a, "carts").Options.Ack)
		everywhere(t, c, "k", "2")
		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Handler: "carts"})
		require.NoError(t, err)
		everywhere(t, c, "k", "1,2")
	})
}
