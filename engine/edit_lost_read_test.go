package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// checkedSums loads any module as the handler "sum", with a check that accepts everything.
type checkedSums struct{ enginetest.Handlers }

func (r checkedSums) Check(ctx context.Context, _ []byte, l kv.Limits) (engine.ModuleInfo, error) {
	return r.Handlers.Check(ctx, []byte("sum"), l)
}

func (r checkedSums) Load(ctx context.Context, _ []byte, l kv.Limits) (engine.LoadedHandler, error) {
	sum, err := r.Handlers.Load(ctx, []byte("sum"), l)
	ofNewKeys, _ := sum.(engine.NewKeyHandler)
	return checkedSum{sum, ofNewKeys}, err
}

type checkedSum struct {
	engine.LoadedHandler
	engine.NewKeyHandler
}

func (checkedSum) CheckWrite(context.Context, writecheck.Write) (writecheck.Result, error) {
	return writecheck.Result{}, nil
}

func asRepeated(w push.Write) push.Write {
	w.Context += push.Checks{IsRepeated: true}.Suffix()
	return w
}

func savesSale(t *testing.T, at *enginetest.Node, read kv.Entry) kv.Entry {
	t.Helper()
	saved, err := kv.Save(t.Context(), at, "carts", read, []byte(plus(read, -1)))
	require.NoError(t, err)
	return saved
}

func openShopWithID(t *testing.T, at *enginetest.Node, id byte) *shop {
	t.Helper()
	s := openShop(t, at)
	s.id = push.DeviceID{id}
	return s
}

func TestLostWriteThatItsReaderHasBroughtBackIsNotRepeated(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, tc := range []struct {
		isRetired, isDeleted, hidesDeletes bool
		want                               int
	}{
		{isRetired: true, want: 98},
		{want: 98},
		{isDeleted: true, want: -2},
		{isDeleted: true, hidesDeletes: true, want: 98},
	} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disks := bootstrapStock(t)
				a := c.Node("a")
				if tc.hidesDeletes {
					alterCarts(t, a, kv.TableOptions{Deletes: kv.HiddenDeletes})
				}
				writer := openShop(t, a)
				lost := writer.creates("new", 100)
				if tc.isDeleted {
					lost = writer.adds(get(t, a, "k"), 10)
				}
				lost.EditTime = time.Now()
				read := loseWrite(t, c, writer, lost, tc.isRetired)
				if tc.isDeleted {
					deleteCart(t, a, "k")
				}
				savesSale(t, a, savesSale(t, a, read))
				c.Pass(time.Minute)
				c.Crash("b")
				b := c.Start("b", expectThree, disks["b"].Use)
				awaitAllReady(c)
				writer.isBlocked(b, asRepeated(lost), kv.BlockedDiverged)
				everywhere(t, c, lost.Key, strconv.Itoa(tc.want))

				// The 100 cannot contain an edit of itself, one of the 98, or a later creation.
				other := openShopWithID(t, a, 2)
				other.delivers(a, asRepeated(other.adds(get(t, a, lost.Key), -2)))
				other.delivers(a, asRepeated(other.adds(read, -4)))
				later := other.creates(lost.Key, 1000)
				later.EditTime = time.Now()
				other.delivers(a, asRepeated(later))
				c.Converge()
				everywhere(t, c, lost.Key, strconv.Itoa(tc.want-2-4+1000))
				writer.delivers(a, lost) // a person has decided to retry it
			})
		})
	}
}

func TestLostSaveThatItsReaderHasBroughtBackIsNotRepeated(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		a, firstSent := c.Node("a"), time.Now()
		send := func(at *enginetest.Node, age time.Duration) error {
			_, err := kv.Save(identified(t.Context(), "stock", age), at, "carts", kv.Entry{Key: "new"}, []byte("100"))
			return err
		}
		read := loseWrites(t, c, "new", false, func(d *enginetest.Node) { require.ErrorIs(t, send(d, 0), kv.ErrNotAcknowledged) })
		savesSale(t, a, savesSale(t, a, read))
		c.Converge() // b need not have been in their quorum
		err := send(c.Node("b"), time.Since(firstSent))
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.ErrorContains(t, err, "may have brought it back")
		everywhere(t, c, "new", "98")
	})
}

func TestLostChainOfEditsCountsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, tc := range []struct {
		order     [2]int
		numInTime int
	}{{[2]int{0, 1}, 0}, {[2]int{1, 0}, 1}, {[2]int{0, 1}, 2}, {[2]int{1, 0}, 2}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := bootstrapStock(t)
				a := c.Node("a")
				first, second := openShop(t, a), openShopWithID(t, a, 2)
				chain := [2]push.Write{first.creates("new", 100)}
				read := loseWrites(t, c, "new", false, func(d *enginetest.Node) {
					go first.pushes(d, chain[0]) // it waits for a quorum
					synctest.Wait()
					chain[1] = second.adds(get(t, d, "new"), -10)
					second.pushes(d, chain[1])
				})
				savesSale(t, a, read)
				for _, i := range tc.order[:tc.numInTime] {
					first.delivers(a, asRepeated(chain[i]))
				}
				savesSale(t, a, get(t, a, "new"))
				for _, i := range tc.order[tc.numInTime:] {
					first.isBlocked(a, asRepeated(chain[i]), kv.BlockedDiverged)
				}
				for _, i := range tc.order[:tc.numInTime] {
					first.delivers(a, asRepeated(chain[i])) // it has a receipt
				}
				c.Converge()
				everywhere(t, c, "new", "88")
			})
		})
	}
}

func TestCheckedTableAppliesALateEditOfADeletedKeyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(checkedSums{})
		c.StartAll("a", "b")
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{})
		require.NoError(t, err)
		activateAs(t, a, "shop", exportsCheck)
		put(t, a, "carts", "k", "100")
		seen := get(t, a, "k")
		deleteCart(t, a, "k")
		savesSale(t, a, seen)
		everywhere(t, c, "k", "-1")
	})
}

func TestCheckedTableDoesNotRepeatALostWriteThatIsBack(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(checkedSums{})
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name, expectThree, new(enginetest.Disk).Use)
		}
		awaitAllReady(c)
		a := c.Node("a")
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Ack: kv.AckQuorum})
		require.NoError(t, err)
		activateAs(t, a, "shop", exportsCheck)
		writer, reader := openShop(t, a), openShopWithID(t, a, 2)
		lost := writer.creates("new", 100)
		reader.delivers(a, asRepeated(reader.adds(loseWrite(t, c, writer, lost, true), -1)))
		c.Converge()
		writer.isBlocked(c.Node("b"), asRepeated(lost), kv.BlockedDiverged)
		everywhere(t, c, "new", "99")
	})
}
