package engine_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func idOfCarts(t *testing.T, n *enginetest.Node) uint64 {
	t.Helper()
	return engine.TableID(n.Engine, info(t, n, "carts"))
}

// deliversOld pushes a write that was made to an earlier table, after which the shop knows the present one.
func (s *shop) deliversOld(at *enginetest.Node, w push.Write) kv.Entry {
	s.t.Helper()
	s.tableID = idOfCarts(s.t, at)
	require.NotEqual(s.t, s.tableID, w.TableID)
	return s.delivers(at, w)
}

func TestTableIDOutlivesRestartsAndAllNodes(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		retiresSoon := func(cfg *engine.Config) { cfg.CloseAfter = 3 * time.Second }
		create(t, c.Start("a", disk.Use), "carts", "sum")
		c.Pass(time.Second)
		id := idOfCarts(t, c.Node("a"))
		require.Equal(t, info(t, c.Node("a"), "carts").Epoch, engine.EpochOf(c.Node("a").Engine, "carts", id))
		c.Crash("a")
		at := c.Start("a", disk.Use, retiresSoon)
		alterCarts(t, at, kv.TableOptions{Ack: kv.AckQuorum})
		for _, name := range []string{"b", "c"} {
			require.Equal(t, id, idOfCarts(t, at))
			next := c.Start(name, retiresSoon)
			require.NoError(t, next.AwaitReady(t.Context()))
			c.Retire(at.Name)
			c.Pass(10 * time.Second)
			at = next
		}
		require.Equal(t, id, idOfCarts(t, c.Restart("c")))
	})
}

func TestOnlyThreeWayTablesHaveAnIDOtherThanTheirEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := fresh(t, 1)
		create(t, n, "carts", "")
		require.Equal(t, info(t, n, "carts").Epoch, idOfCarts(t, n), "a read replica resumes at a node of an earlier release")
	})
}

func TestWriteToAReplacedTableWaitsForTheOption(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, replace := range map[string]func(*testing.T, *enginetest.Node) *enginetest.Node{
		"dropped and created": func(t *testing.T, n *enginetest.Node) *enginetest.Node {
			t.Helper()
			alterCarts(t, n, kv.TableOptions{AcceptOldWrites: true})
			require.NoError(t, n.DropTable(t.Context(), "carts"))
			return n
		},
		"in a new cluster": func(t *testing.T, _ *enginetest.Node) *enginetest.Node { t.Helper(); return fresh(t, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := fresh(t, 1)
				create(t, n, "carts", "sum")
				put(t, n, "carts", "k", "10")
				s := openShop(t, n)
				first, second := s.adds(get(t, n, "k"), -3), s.creates("other", 1)
				n = replace(t, n)
				create(t, n, "carts", "sum")
				put(t, n, "carts", "k", "110")
				s.isBlocked(n, first, kv.BlockedTableReplaced)
				require.Zero(t, engine.EpochOf(n.Engine, "carts", first.TableID))

				alterCarts(t, n, kv.TableOptions{AcceptOldWrites: true})
				s.deliversOld(n, first)
				s.deliversOld(n, first)
				require.Equal(t, "107", string(get(t, n, "k").Value))

				alterCarts(t, n, kv.TableOptions{RefuseOldWrites: true})
				require.Equal(t, kv.TableOptions{Type: kv.Set, Ack: kv.AckAll, Unresolved: kv.Keep, Deletes: kv.VisibleDeletes, Handler: "carts"},
					info(t, n, "carts").Options)
				s.isBlocked(n, second, kv.BlockedTableReplaced)
			})
		})
	}
}

func TestTableOfAStandaloneNodeGetsTheIDOfTheClusterThatItJoins(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		a := startAlone(t, c)
		create(t, a, "carts", "sum")
		put(t, a, "carts", "k", "10")
		s := openShop(t, a)
		w := s.adds(get(t, a, "k"), 1)
		heal(c)
		require.Equal(t, idOfCarts(t, c.Node("b")), idOfCarts(t, c.Node("a")))
		s.isBlocked(c.Node("a"), w, kv.BlockedTableReplaced)
	})
}

// watchedReader calls onRead before each read.
type watchedReader struct {
	*bytes.Reader

	onRead func()
}

func (r watchedReader) Read(b []byte) (int, error) {
	r.onRead()
	return r.Reader.Read(b[:min(len(b), 16)])
}

func TestRestoreAcceptsOldWritesOnceItHasFinished(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, mode := range []kv.RestoreMode{kv.RestoreReplace, kv.RestoreEmpty, kv.RestoreMerge} {
		synctest.Test(t, func(t *testing.T) {
			from := fresh(t, 1)
			create(t, from, "carts", "sum")
			alterCarts(t, from, kv.TableOptions{AcceptOldWrites: mode != kv.RestoreReplace}) // as after an earlier restore
			for _, key := range []string{"k", "deleted", "changed"} {
				put(t, from, "carts", key, "10")
			}
			s := openShop(t, from)
			writes := []push.Write{s.adds(get(t, from, "k"), -3), s.deletes(get(t, from, "deleted")), s.deletes(get(t, from, "changed"))}
			put(t, from, "carts", "k", "110")
			put(t, from, "carts", "changed", "11")
			backup, to := backUp(t, from), from
			if mode != kv.RestoreReplace {
				to = fresh(t, 2)
			}
			if mode == kv.RestoreMerge {
				create(t, to, "carts", "sum")
			}

			var file io.ReadSeeker = watchedReader{backup, func() {
				table, _ := to.Table(t.Context(), "carts")
				require.False(t, table.Options.AcceptOldWrites, mode)
			}}
			_, err := to.Restore(t.Context(), file, func(o *kv.RestoreOptions) { o.Mode = mode })
			require.NoError(t, err)
			shown := s.deliversOld(to, writes[0])
			s.deliversOld(to, writes[1])
			s.deliversOld(to, writes[2])
			s.delivers(to, s.adds(shown, -1))
			require.Equal(t, "106", string(get(t, to, "k").Value), mode)
			require.Equal(t, "1", string(get(t, to, "changed").Value), "the device has deleted 10 of the 11")
			_, err = to.Get(t.Context(), "carts", "deleted")
			require.ErrorIs(t, err, kv.ErrNotFound, mode)

			again, err := to.CreateTable(t.Context(), "carts", kv.TableOptions{})
			require.NoError(t, err, "a program that creates its table at each start keeps working")
			require.True(t, again.Options.AcceptOldWrites)
		})
	}
}

func TestOldWritesCannotBeBothAcceptedAndRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := emptyNode(t)
		create(t, n, "carts", "")
		_, err := n.AlterTable(t.Context(), "carts", kv.TableOptions{AcceptOldWrites: true, RefuseOldWrites: true})
		require.ErrorIs(t, err, kv.ErrBadOption)
	})
}
