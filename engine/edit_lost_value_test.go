package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// byDeletes has what a test expects for each option of deletes. The handler "sum" counts a visible delete as 0.
type byDeletes struct{ byDefault, hidden string }

func (want byDeletes) run(t *testing.T, test func(t *testing.T, o kv.TableOptions, want string)) {
	t.Helper()
	t.Run("default", func(t *testing.T) { test(t, kv.TableOptions{}, want.byDefault) })
	t.Run("hidden", func(t *testing.T) { test(t, kv.TableOptions{Deletes: kv.HiddenDeletes}, want.hidden) })
}

// sells delivers the sale of one from a read in one of three ways.
func sells(t *testing.T, way string, s *shop, at *enginetest.Node, read kv.Entry) {
	t.Helper()
	switch way {
	case "push":
		s.pushes(at, s.adds(read, -1))
	case "save":
		savesSale(t, at, read)
	case "put":
		put(t, at, "carts", read.Key, plus(read, -1), kv.WithContext(read.Context), kv.WithBase(read.Value))
	}
}

func TestLostKeyDoesNotCountAsDeleted(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, way := range []string{"push", "save", "put"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := bootstrapStock(t)
				a := c.Node("a")
				s := openShop(t, a)
				read := loseWrite(t, c, s, s.creates("new", 100), true)
				sells(t, way, s, a, read)
				c.Converge()
				everywhere(t, c, "new", "99")

				deleteCart(t, a, "new")
				c.Pass(time.Minute)
				sells(t, way, s, a, read)
				c.Converge()
				everywhere(t, c, "new", "-1")
			})
		})
	}
}

func TestDeleteBeforeALostCreationDoesNotCount(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		a := c.Node("a")
		c.Start("e", expectThree, new(enginetest.Disk).Use)
		awaitAllReady(c)
		c.Pass(5 * time.Second)
		c.Crash("e") // its absence keeps the tombstone
		deleteCart(t, a, "k")
		read := loseWrites(t, c, "k", false, func(d *enginetest.Node) { _ = tryPut(t.Context(), d, "k", "100") })
		require.Equal(t, "100", string(read.Value))
		forget(t, a, "e")
		c.Pass(2 * time.Minute)
		savesSale(t, a, read)
		c.Converge()
		everywhere(t, c, "k", "99")
	})
}

func TestRestoreTellsAKeyThatItLacksFromOneThatIsDeletedLater(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, way := range []string{"push", "save"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openSums(t, kv.TableOptions{})
				a := c.Node("a")
				backup := backUp(t, a)
				put(t, a, "carts", "new", "100")
				s, lacking, deleted := openShop(t, a), get(t, a, "new"), get(t, a, "k")
				restoreFile(t, a, backup, kv.RestoreAs(kv.RestoreReplace))
				deleteCart(t, a, "k")
				c.Pass(time.Minute)
				sells(t, way, s, c.Node("b"), lacking)
				sells(t, way, s, c.Node("b"), deleted)
				everywhere(t, c, "new", "99")
				everywhere(t, c, "k", "-1")

				restoreFile(t, a, backUp(t, a), kv.RestoreAs(kv.RestoreReplace))
				everywhere(t, c, "new", "99")
				everywhere(t, c, "k", "-1")
			})
		})
	}
}

func TestBothSidesOfASplitBringALostKeyBackOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		backup := backUp(t, c.Node("a"))
		put(t, c.Node("a"), "carts", "new", "100")
		read := get(t, c.Node("a"), "new")
		restoreFile(t, c.Node("a"), backup, kv.RestoreAs(kv.RestoreReplace))
		c.Pass(5 * time.Second)
		isolate(c)
		c.Pass(5 * time.Second)
		const numSales = 5
		for _, name := range []string{"a", "b"} {
			at := c.Node(name)
			savesSale(t, at, read)
			for range numSales - 1 {
				c.Pass(2 * time.Second)
				savesSale(t, at, get(t, at, "new"))
			}
		}
		c.Pass(5 * time.Second)
		heal(c)
		everywhere(t, c, "new", strconv.Itoa(100-2*numSales))
	})
}
