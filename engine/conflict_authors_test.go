package engine_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// endUser returns a name of about 300 bytes, so that a node has tags for only a few dozen.
func endUser(n int) string { return fmt.Sprintf("login:%d:%s", n, strings.Repeat("x", 290)) }

func setAs(t *testing.T, user string, at *enginetest.Node, key, value string) {
	t.Helper()
	require.NoError(t, at.Set(caller.WithUser(t.Context(), user), "carts", key, []byte(value)))
}

// useUpTags lets more users write at each node than it has tags for.
func useUpTags(t *testing.T, nodes ...*enginetest.Node) {
	t.Helper()
	for _, at := range nodes {
		for n := range 100 {
			setAs(t, endUser(1000+n), at, "filler", strconv.Itoa(n))
		}
	}
}

// authorsAt returns the authors of the siblings of k, as a node's journal has them.
func authorsAt(t *testing.T, n *enginetest.Node) []kv.Author {
	t.Helper()
	conflict, err := n.Conflict(t.Context(), get(t, n, "k").Conflict)
	require.NoError(t, err)
	return authorsOf(t, conflict.Versions)
}

func authorsOf(t *testing.T, versions []kv.Version) (authors []kv.Author) {
	t.Helper()
	for _, v := range versions {
		require.NotNil(t, v.Author)
		authors = append(authors, *v.Author)
	}
	return authors
}

func TestSiblingsNameTheirUsersHoweverManyThereAre(t *testing.T) {
	for _, mode := range []kv.MergeMode{kv.MergeSiblings, kv.MergeThreeWay} {
		for _, padding := range []int{0, 4096} { // small and large values are stored differently
			t.Run(fmt.Sprint(mode, padding), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { checkUsersOfOldSiblings(t, mode, strings.Repeat(" ", padding)) })
			})
		}
	}
}

// checkUsersOfOldSiblings gives a sibling to a version that has been alone for long enough to lose its ancestry
// and its record, and has since been read from disk by one node and fetched by another.
func checkUsersOfOldSiblings(t *testing.T, mode kv.MergeMode, padding string) {
	t.Helper()
	c, diskA, diskB := onTwoDisks(t)
	a := c.Node("a")
	_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
	_, err = a.InstallPlugin(t.Context(), "fields", []byte("fields"), kv.Limits{})
	require.NoError(t, err)
	_, err = a.ActivateAs(t.Context(), "carts", "fields", mode)
	require.NoError(t, err)
	absent := token(t, a, "carts", "k")
	put(t, a, "carts", "k", `{"x":0}`)
	useUpTags(t, a)
	setAs(t, endUser(1), a, "k", `{"x":1}`+padding)
	c.Pass(15 * time.Minute)
	for name, disk := range map[string]*enginetest.Disk{"a": diskA, "b": diskB} {
		c.Crash(name)
		require.NoError(t, c.Start(name, disk.Use).AwaitReady(t.Context()))
	}
	c.StartAll("c")
	c.Converge()

	useUpTags(t, c.Node("b"))
	writeAs(t, endUser(2), c.Node("b"), absent, `{"y":2}`+padding)
	c.Pass(15 * time.Second)
	for _, name := range c.Names() {
		require.Equal(t, []kv.Author{{Node: "a", User: endUser(1)}, {Node: "b", User: endUser(2)}}, authorsAt(t, c.Node(name)), name)
	}
}

func TestReplacedEditsAndOverlapsNameUsersWithoutTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b", "c")
		a := c.Node("a")
		useUpTags(t, a, c.Node("b"))
		read := get(t, a, "k").Context
		writeAs(t, endUser(1), c.Node("b"), read, `{"x":2,"y":0}`)
		c.Pass(time.Millisecond)
		read = writeAs(t, endUser(2), a, read, `{"x":1,"y":0}`)
		writeAs(t, endUser(3), a, read, `{"x":0,"y":1}`)
		c.Pass(5 * time.Second)
		id := get(t, a, "k").Conflict
		put(t, a, "carts", "k", "{}")
		c.Pass(15 * time.Second)
		for _, name := range c.Names() {
			conflict, err := c.Node(name).Conflict(t.Context(), id)
			require.NoError(t, err)
			require.Equal(t, []kv.Author{{Node: "b", User: endUser(1)}, {Node: "a", User: endUser(3)}}, authorsOf(t, conflict.Versions), name)
			require.Equal(t, []kv.Author{{Node: "a", User: endUser(2)}}, authorsOf(t, conflict.Edits), name)
		}
		require.Equal(t, fmt.Sprintf("/x was 0: 2 by %s on b, 1 by %s on a, is 1", endUser(1), endUser(2)), describeDetails(t, a, id))
	})
}

func TestPushedVersionNamesItsUserAndDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b")
		a := c.Node("a")
		read, device := get(t, a, "k"), openShop(t, a)
		writeAs(t, "anna", c.Node("b"), read.Context, `{"x":2,"y":0}`)
		c.Pass(time.Second)
		w := device.creates("k", 0)
		w.Value, w.Base, w.IsNew, w.Context = []byte(`{"x":1,"y":0}`), read.Value, false, read.Context
		device.delivers(a, w)
		c.Pass(5 * time.Second)
		for _, name := range c.Names() {
			require.Equal(t, []kv.Author{{Node: "b", User: "anna"}, {Node: "a", User: "shop", Device: device.id.String()}}, authorsAt(t, c.Node(name)), name)
		}
	})
}

func TestReadersAreNotToldWhoWroteASibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openFields(t, withDefaults, "a").Node("a")
		useUpTags(t, a)
		setAs(t, endUser(1), a, "k", `{"x":1}`)
		read := get(t, a, "k")
		require.Nil(t, read.Siblings[0].Author)
		writeAs(t, endUser(2), a, read.Context, `{"x":2}`)
		writeAs(t, endUser(3), a, read.Context, `{"x":3}`)
		read = get(t, a, "k")
		require.Len(t, read.Siblings, 2)
		for _, v := range append(read.Siblings, *read.Base) {
			require.Nil(t, v.Author)
		}
	})
}

func TestDiskGetsTheThirdFormatWithItsFirstStoredAuthor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, diskA, diskB := onTwoDisks(t)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
		require.NoError(t, err)
		setAs(t, "anna", c.Node("a"), "k", "v")
		require.Equal(t, []int{1, 1}, []int{formatOf(t, diskA), formatOf(t, diskB)}, "a tag is enough")
		useUpTags(t, c.Node("a"))
		require.Equal(t, []int{3, 3}, []int{formatOf(t, diskA), formatOf(t, diskB)})

		require.NoError(t, c.Node("a").DropTable(t.Context(), "carts"))
		c.Crash("a")
		require.NoError(t, c.Start("a", diskA.Use).AwaitReady(t.Context()))
		c.Pass(time.Second)
		require.Equal(t, 3, formatOf(t, diskA), "it never goes back")
	})
}

func TestTableThatMovesToDiskWithStoredAuthorsRaisesTheFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk, _ := onTwoDisks(t)
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.InMemory})
		require.NoError(t, err)
		useUpTags(t, a)
		require.Equal(t, 1, formatOf(t, disk))
		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
		require.NoError(t, err)
		c.Pass(5 * time.Second)
		require.Equal(t, 3, formatOf(t, disk))
	})
}

// conflictOfUsers gives k two siblings at a node: one of a user with a tag, and one of a user without.
func conflictOfUsers(t *testing.T, at *enginetest.Node) {
	t.Helper()
	absent := token(t, at, "carts", "k")
	writeAs(t, "anna", at, absent, "1")
	useUpTags(t, at)
	writeAs(t, endUser(1), at, absent, "2")
}

func TestWritesOfAStandaloneNodeKeepTheirUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := startAlone(t, c)
		create(t, a, "carts", "")
		conflictOfUsers(t, a)
		c.Converge()
		c.Pass(5 * time.Second)
		require.Equal(t, []kv.Author{{Node: "a", User: "anna"}, {Node: "a", User: endUser(1)}}, authorsAt(t, c.Node("b")))
	})
}

func TestReissuedWritesKeepTheirUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openRetiring(t, "", "a", "b", "c")
		put(t, c.Node("c"), "carts", "seen", "v")
		away(c, "c")
		conflictOfUsers(t, c.Node("c"))
		before := get(t, c.Node("c"), "k").Siblings[0].Actor
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(2 * time.Minute)
		c.Net().Heal()
		require.NoError(t, c.Restarted("c").AwaitReady(t.Context()))
		c.Converge()
		require.NotEqual(t, before, get(t, c.Node("a"), "k").Siblings[0].Actor)
		require.Equal(t, []kv.Author{{Node: "c", User: "anna"}, {Node: "c", User: endUser(1)}}, authorsAt(t, c.Node("a")))
	})
}
