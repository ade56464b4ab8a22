package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// addIndex indexes a field of carts, and waits for the build.
func addIndex(t *testing.T, n *enginetest.Node, field string) {
	t.Helper()
	job, err := n.AddIndex(t.Context(), "carts", kv.Index{Field: field})
	require.NoError(t, err)
	_, err = kv.AwaitJob(t.Context(), n.Engine, job, nil)
	require.NoError(t, err)
}

// byX returns the entries of carts in the order of the index on x, as "KEY=X".
func byX(t *testing.T, n *enginetest.Node) string {
	t.Helper()
	var found []string
	for e, err := range n.Scan(t.Context(), "carts", kv.Query{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}}) {
		require.NoError(t, err)
		found = append(found, e.Key+"="+strings.Trim(string(e.Value), `{"x:}`))
	}
	return strings.Join(found, " ")
}

func requireByX(t *testing.T, c *enginetest.Cluster, want string) {
	t.Helper()
	for _, name := range c.Names() {
		require.Equal(t, want, byX(t, c.Node(name)), name)
	}
}

func requireIndexes(t *testing.T, c *enginetest.Cluster, want ...string) {
	t.Helper()
	for _, name := range c.Names() {
		var fields []string
		for _, x := range info(t, c.Node(name), "carts").Indexes {
			fields = append(fields, x.Field)
		}
		require.ElementsMatch(t, want, fields, name)
	}
}

func TestIndexHasAWriteAtOnceAndItsMemoryComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b := c.Node("a"), c.Node("b")
		put(t, a, "carts", "before", `{"x":2}`)
		addIndex(t, a, "x")
		put(t, b, "carts", "after", `{"x":1}`, kv.WithAck(kv.AckLocal))
		require.Equal(t, "after=1 before=2", byX(t, b))
		c.Converge()
		put(t, a, "carts", "after", `{"x":3}`)
		put(t, a, "carts", "text", "not JSON")
		requireByX(t, c, "before=2 after=3")
		status, err := b.Status(t.Context())
		require.NoError(t, err)
		require.Positive(t, status.IndexBytes)

		require.NoError(t, a.ClearTable(t.Context(), "carts"))
		c.Pass(time.Second) // without a lookup
		require.Equal(t, []kv.IndexInfo{{Field: "x", Ready: true}}, info(t, b, "carts").Indexes)
	})
}

func TestIndexFollowsTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		addIndex(t, a, "x")
		put(t, a, "carts", "other", `{"x":2}`)
		isolate(c)
		put(t, a, "carts", "k", `{"x":1}`)
		c.Pass(time.Second)
		put(t, c.Node("b"), "carts", "k", `{"x":3}`)
		require.Equal(t, "k=1 other=2", byX(t, a))
		heal(c)
		requireByX(t, c, "other=2 k=3") // unresolved
		use := func(module string) {
			_, err := a.InstallPlugin(t.Context(), "carts", []byte(module), kv.Limits{})
			require.NoError(t, err)
			_, err = a.Activate(t.Context(), "carts", "carts")
			require.NoError(t, err)
		}
		for _, step := range [][2]string{{"remove", "k=1 other=2"}, {"delete", "other=2"}, {"fail", "other=2 k=3"}, {"remove 2", "k=1 other=2"}} {
			use(step[0]) // "remove" picks the oldest
			requireByX(t, c, step[1])
		}
		use("trap")
		restart(t, c, 1)
		c.Converge()
		quarantined(t, c, "k")
		requireByX(t, c, "other=2 k=3")
	})
}

func TestIndexHidesAnExpiredKeyAndThenDropsItsRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		addIndex(t, c.Node("a"), "x")
		put(t, c.Node("a"), "carts", "k", `{"x":1}`, kv.WithTTL(time.Second))
		requireByX(t, c, "k=1")
		c.Pass(time.Second + 10*time.Millisecond)
		requireByX(t, c, "")
		c.Await("the row is gone", func() bool { return info(t, c.Node("b"), "carts").Indexes[0].Rows == 0 })
	})
}

func TestIndexIsBuiltAgainAfterEveryKindOfRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		startOn(t, c, "a", disk)
		create(t, c.Node("a"), "carts", "remove")
		addIndex(t, c.Node("a"), "x")
		fork(t, c.Node("a"), "k", `{"x":1}`, `{"x":9}`)
		for i, again := range []func(){
			func() { require.NoError(t, c.Restart("a").AwaitReady(t.Context())) },
			func() { c.Crash("a"); startOn(t, c, "a", disk) },
			func() { c.StartAll("b") }, // without a disk, so writes do not wait for it
		} {
			again()
			c.Await("the index is built without a lookup", func() bool { return info(t, c.Node("a"), "carts").Indexes[0].Ready })
			put(t, c.Node("a"), "carts", "other", fmt.Sprintf(`{"x":%d}`, 2+i))
			c.Converge()
			requireByX(t, c, fmt.Sprint("k=1 other=", 2+i))
		}
	})
}

func TestBothSidesOfASplitChangeIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b := c.Node("a"), c.Node("b")
		addIndex(t, a, "dropped")
		addIndex(t, a, "x")
		isolate(c)
		require.NoError(t, a.DropIndex(t.Context(), "carts", "x"))
		require.NoError(t, b.DropIndex(t.Context(), "carts", "x"))
		require.NoError(t, a.DropIndex(t.Context(), "carts", "dropped"))
		addIndex(t, b, "both")
		c.Pass(time.Second)
		addIndex(t, b, "x")
		addIndex(t, a, "both")
		require.NoError(t, a.DropIndex(t.Context(), "carts", "both"))
		want := []string{"x"}
		for i := range kv.MaxIndexes {
			want = append(want, fmt.Sprint("f", i))
			addIndex(t, a, want[i+1])
		}
		heal(c)
		requireIndexes(t, c, want...)
		_, err := a.AddIndex(t.Context(), "carts", kv.Index{Field: "more"})
		require.ErrorIs(t, err, kv.ErrBadIndex)

		put(t, a, "carts", "k", `{"x":1}`)
		backup := backUp(t, a)
		drop(t, b)
		create(t, a, "carts", "")
		requireIndexes(t, c)
		restore(t, b, backup)
		requireIndexes(t, c, want...)
		requireByX(t, c, "k=1")
	})
}

func TestTableThatOutlivesAnUnrelatedDropKeepsItsIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := rebuilt(t, func(c *enginetest.Cluster) {
			addIndex(t, c.Node("a"), "old")
			drop(t, c.Node("a"))
		})
		addIndex(t, c.Node("a"), "x")
		put(t, c.Node("a"), "carts", "k", `{"x":1}`)
		requireByX(t, c, "k=1")
		startOn(t, c, "c", disks["c"])
		c.Converge()
		require.Greater(t, info(t, c.Node("a"), "carts").Epoch, uint64(1))
		put(t, c.Node("c"), "carts", "later", `{"x":2}`)
		requireIndexes(t, c, "x")
		requireByX(t, c, "k=1 later=2")
	})
}

func TestStandaloneNodeBringsItsIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b")
		put(t, c.Node("b"), "carts", "theirs", `{"x":2}`)
		a := startAlone(t, c)
		create(t, a, "carts", "")
		addIndex(t, a, "x")
		put(t, a, "carts", "ours", `{"x":1}`)
		heal(c)
		c.Pass(time.Minute)
		requireByX(t, c, "ours=1 theirs=2")
	})
}

func TestIndexesAreRefusedWithTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "", "a").Node("a")
		addIndex(t, a, "x")
		job, err := a.AddIndex(t.Context(), "carts", kv.Index{Field: "x"})
		require.NoError(t, err)
		require.True(t, job.Existed)
		for x, want := range map[kv.Index]error{
			{Field: "y", Unique: true}: kv.ErrUnsupported, {Field: "x", Each: true}: kv.ErrIndexExists, {Field: "y[0]"}: kv.ErrBadIndex,
		} {
			_, err := a.AddIndex(t.Context(), "carts", x)
			require.ErrorIs(t, err, want, x)
		}
		require.ErrorIs(t, a.DropIndex(t.Context(), "carts", "y"), kv.ErrNoIndex)
		require.ErrorIs(t, a.DropIndex(t.Context(), "other", "x"), kv.ErrNoTable)
		_, err = a.Count(t.Context(), "carts", kv.Query{Index: kv.IndexQuery{Field: "y", From: kv.Null{}}})
		require.ErrorIs(t, err, kv.ErrNoIndex)
	})
}
