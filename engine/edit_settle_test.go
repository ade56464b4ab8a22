package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// readConflict gives the key k two siblings, and reads it.
func readConflict(t *testing.T, at *enginetest.Node) kv.Entry {
	t.Helper()
	original := get(t, at, "k")
	edit(t, at, original, 1)
	edit(t, at, original, 2)
	return get(t, at, "k")
}

func settleAll(t *testing.T, at *enginetest.Node) {
	t.Helper()
	done, err := at.Settle(t.Context(), "carts")
	require.NoError(t, err)
	require.Equal(t, 1, done.Settled)
}

func TestSettlementDoesNotUndoAnOfflineDelete(t *testing.T) {
	t.Run("that arrives later", func(t *testing.T) {
		withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
			t.Helper()
			read := readConflict(t, c.Node("a"))
			settleAll(t, c.Node("a"))
			requireNoHistory(t, c)
			s.delivers(c.Node("b"), s.deletes(read))
			requireNowhere(t, c, "k")
		})
	})
	t.Run("on the other side of a split", func(t *testing.T) {
		byDeletes{byDefault: "0"}.run(t, func(t *testing.T, o kv.TableOptions, want string) {
			t.Helper()
			withShop(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				read := readConflict(t, c.Node("a"))
				isolate(c)
				settleAll(t, c.Node("a"))
				s.delivers(c.Node("b"), s.deletes(read))
				heal(c)
				if want == "" {
					requireNowhere(t, c, "k")
				} else {
					everywhere(t, c, "k", want)
				}
			})
		})
	})
	t.Run("of one of two attempts at a write", func(t *testing.T) {
		withShop(t, kv.TableOptions{Deletes: kv.HiddenDeletes}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
			t.Helper()
			a, b := c.Node("a"), c.Node("b")
			creation := s.creates("new", 5)
			isolate(c)
			s.delivers(a, creation)
			s.delivers(b, creation)
			read := get(t, b, "new")
			heal(c)
			isolate(c)
			settleAll(t, a)
			s.delivers(b, s.deletes(read))
			heal(c)
			requireNowhere(t, c, "new")
		})
	})
	t.Run("but an edit does", func(t *testing.T) {
		byDeletes{byDefault: "1", hidden: "14"}.run(t, func(t *testing.T, o kv.TableOptions, want string) {
			t.Helper()
			withShop(t, o, func(t *testing.T, c *enginetest.Cluster, s *shop) {
				t.Helper()
				read := readConflict(t, c.Node("a"))
				add(t, c.Node("a"), 1)
				s.delivers(c.Node("b"), s.deletes(read))
				everywhere(t, c, "k", want)
			})
		})
	})
}

func TestSettlementDoesNotMakeAValueNewer(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, _ *shop) {
		t.Helper()
		read := readConflict(t, c.Node("a"))
		c.Pass(3 * time.Second)
		settleAll(t, c.Node("a"))
		require.WithinDuration(t, read.Siblings[1].Time, get(t, c.Node("b"), "k").Siblings[0].Time, time.Millisecond)
	})
}
