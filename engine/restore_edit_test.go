package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// addOnce is add with an idempotency key, as the project's clients send one.
func addOnce(t *testing.T, at *enginetest.Node, n int, id string) {
	t.Helper()
	read := get(t, at, "k")
	ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: id})
	_, err := at.Put(ctx, "carts", []kv.KV{{Key: "k", Value: []byte(plus(read, n))}}, kv.WithContext(read.Context))
	require.NoError(t, err)
}

func TestRestoredKeyIsMergedWithTheEditsOfAnAbsentMember(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{Deletes: deletes, Ack: kv.AckLocal})
			a, b := c.Node("a"), c.Node("b")
			backup := backUp(t, a)
			isolate(c)
			addOnce(t, b, 5, "at b")
			deleteCart(t, a, "k")
			require.Equal(t, 1, restoreFile(t, a, backup, kv.RestoreAs(kv.RestoreMerge)).Written)
			addOnce(t, a, 2, "at a")
			heal(c)
			c.Pass(15 * time.Second)
			everywhere(t, c, "k", "17")
		})
	}
}

func TestDeletedKeyThatBothSidesRestoreCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		first, second := backUp(t, c.Node("a")), backUp(t, c.Node("a"))
		deleteCart(t, c.Node("a"), "k")
		c.Converge()
		isolate(c)
		restoreFile(t, c.Node("a"), first, kv.RestoreAs(kv.RestoreMerge))
		restoreFile(t, c.Node("b"), second, kv.RestoreAs(kv.RestoreMerge))
		addOnce(t, c.Node("a"), 1, "at a")
		addOnce(t, c.Node("b"), 2, "at b")
		heal(c)
		c.Pass(15 * time.Second)
		everywhere(t, c, "k", "13")
	})
}

func TestKeyThatBothSidesRestoreCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{Ack: kv.AckLocal})
		first, second := backUp(t, c.Node("a")), backUp(t, c.Node("a"))
		isolate(c)
		deleteCart(t, c.Node("a"), "k")
		deleteCart(t, c.Node("b"), "k")
		restoreFile(t, c.Node("a"), first, kv.RestoreAs(kv.RestoreMerge))
		restoreFile(t, c.Node("b"), second, kv.RestoreAs(kv.RestoreMerge))
		addOnce(t, c.Node("a"), 1, "at a")
		addOnce(t, c.Node("b"), 2, "at b")
		heal(c)
		c.Pass(15 * time.Second)
		everywhere(t, c, "k", "13")
	})
}

func TestKeyCanBeRestoredAfterEachDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		first, second := backUp(t, a), backUp(t, a)
		deleteCart(t, a, "k")
		restoreFile(t, a, first, kv.RestoreAs(kv.RestoreMerge))
		deleteCart(t, a, "k")
		restoreFile(t, a, second, kv.RestoreAs(kv.RestoreMerge))
		everywhere(t, c, "k", "10")
	})
}
