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

// exported returns all entries of a table at one node, including those resolved to a delete.
func exported(t *testing.T, n *enginetest.Node, table string) (kvs []kv.KV) {
	t.Helper()
	for e, err := range n.Match(t.Context(), table, kv.Pattern{Deleted: true}) {
		require.NoError(t, err)
		kvs = append(kvs, e.KV())
	}
	return kvs
}

// story describes, for each key, the handler's input and what readers see.
func story(t *testing.T, n *enginetest.Node, table string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for e, err := range n.Match(t.Context(), table, kv.Pattern{Deleted: true}) {
		require.NoError(t, err)
		var text strings.Builder
		fmt.Fprintf(&text, "%s %q %t:", e.State, e.Value, e.Deleted)
		for _, v := range e.Siblings {
			fmt.Fprintf(&text, " %q %t", v.Value, v.Deleted)
		}
		if e.Base != nil {
			fmt.Fprintf(&text, " from %q", e.Base.Value)
		}
		out[e.Key] = text.String()
	}
	return out
}

// makeConflict leaves conflicts of all kinds in carts, with their bases.
func makeConflict(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	for _, key := range []string{"changed", "deleted", "alone"} {
		put(t, c.Node("a"), "carts", key, "base")
	}
	c.Pass(time.Second)
	isolate(c)
	for _, name := range []string{"a", "b"} {
		put(t, c.Node(name), "carts", "changed", "at "+name)
		put(t, c.Node(name), "carts", "new", "at "+name)
	}
	put(t, c.Node("a"), "carts", "deleted", "changed")
	remove(t, c.Node("b"), "deleted")
	c.Converge()
	c.Pass(5 * time.Second)
}

func TestExportedConflictsComeBackAsTheyWereOnAllNodes(t *testing.T) {
	for _, handler := range []string{"", "union", "latest", "delete"} {
		synctest.Test(t, func(t *testing.T) {
			c := openVisible(t, kv.Keep, handler, "a", "b", "c")
			makeConflict(t, c)
			want, kvs := story(t, c.Node("c"), "carts"), exported(t, c.Node("c"), "carts")
			require.Len(t, want, 4)
			require.Contains(t, want["changed"], ` "at a" false "at b" false from "base"`)
			require.Contains(t, want["deleted"], `"" true`)

			options := kv.TableOptions{Deletes: kv.VisibleDeletes}
			if handler != "" {
				options.Handler = "carts"
			}
			_, err := c.Node("a").CreateTable(t.Context(), "copy", options)
			require.NoError(t, err)
			put(t, c.Node("b"), "copy", "changed", "something else")
			put(t, c.Node("b"), "copy", "alone", "something else")
			w, err := c.Node("a").Put(t.Context(), "copy", kvs)
			require.NoError(t, err)
			require.Equal(t, 3, w.Acked)
			c.Pass(5 * time.Second)
			for _, name := range c.Names() {
				require.Equal(t, want, story(t, c.Node(name), "copy"), name)
			}

			before := digest(t, c.Node("b"))
			w, err = c.Node("b").Put(t.Context(), "copy", kvs)
			require.NoError(t, err)
			require.Equal(t, 3, w.Acked)
			require.Equal(t, before, digest(t, c.Node("b")), "what is there already is not written again")
			put(t, c.Node("c"), "copy", "changed", "settled")
			require.Equal(t, `single "settled" false: "settled" false`, story(t, c.Node("a"), "copy")["changed"])
		})
	}
}

func TestImportLosesNoConcurrentWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "old")
		isolate(c)
		put(t, c.Node("b"), "carts", "k", "meanwhile")
		given := kv.KV{Key: "k", Siblings: []kv.Version{{Value: []byte("one")}, {Value: []byte("two")}}}
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{given})
		require.NoError(t, err)
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "meanwhile,one,two")
	})
}

func TestSiblingsThatWouldBeNoConflictAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		before := digest(t, c.Node("a"))
		value, gone := kv.Version{Value: []byte("v")}, kv.Version{Deleted: true}
		for _, bad := range []struct {
			siblings []kv.Version
			err      error
			text     string
		}{
			{[]kv.Version{gone, gone}, kv.ErrBadSiblings, "all siblings of key \"k\" are deletes"},
			{[]kv.Version{value, gone}, kv.ErrBadSiblings, "--deletes visible"},
			{[]kv.Version{value, {Value: make([]byte, kv.MaxValueBytes+1)}}, kv.ErrValueTooLarge, ""},
			{make([]kv.Version, 5000), kv.ErrTooManySiblings, ""},
		} {
			_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "good"}, {Key: "k", Siblings: bad.siblings}})
			require.ErrorIs(t, err, bad.err)
			require.ErrorContains(t, err, bad.text)
		}
		require.Equal(t, before, digest(t, c.Node("a")))
		_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Siblings: []kv.Version{value}}})
		require.NoError(t, err)
		require.NotContains(t, story(t, c.Node("a"), "carts")["k"], "from")
		everywhere(t, c, "k", "v")
	})
}
