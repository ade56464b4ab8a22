package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func trySave(ctx context.Context, at *enginetest.Node, seen kv.Entry, n int, opts ...kv.WriteOption) (kv.Entry, error) {
	return kv.Save(ctx, at, "carts", seen, []byte(plus(seen, n)), opts...)
}

// save adds n to what was seen.
func save(t *testing.T, at *enginetest.Node, seen kv.Entry, n int) kv.Entry {
	t.Helper()
	saved, err := trySave(t.Context(), at, seen, n)
	require.NoError(t, err)
	return saved
}

// openSumsOnDisks is openSums with the nodes a and b, whose table is on disk. restart crashes both, and starts
// them again.
func openSumsOnDisks(t *testing.T) (c *enginetest.Cluster, restart func()) {
	t.Helper()
	c, diskA, diskB := onTwoDisks(t)
	_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
	require.NoError(t, err)
	activateAs(t, c.Node("a"), "sum", "sum")
	put(t, c.Node("a"), "carts", "k", "10")
	requireNoHistory(t, c)
	return c, func() {
		c.Crash("a")
		c.Crash("b")
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Converge()
	}
}

func TestSaveCountsAfterRestartsAndRetirements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		single := get(t, c.Node("a"), "k")
		add(t, c.Node("b"), 1)
		own := save(t, c.Node("a"), single, 100)
		require.Equal(t, "110", string(own.Value), "the editor keeps its own value")
		require.NotEmpty(t, own.Conflict)
		merged := get(t, c.Node("a"), "k")
		for range 2 {
			restart()
			add(t, c.Node("a"), 1)
			c.Pass(5 * time.Minute)
		}
		require.Positive(t, c.Count(engine.EventRetired))

		for _, seen := range []kv.Entry{single, own, merged, merged} {
			save(t, c.Node("b"), seen, 1000)
		}
		everywhere(t, c, "k", "4113")
	})
}

func TestSavesOfAnAbsentKeyAreCreations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		absent, err := c.Node("a").Get(t.Context(), "carts", "new")
		require.ErrorIs(t, err, kv.ErrNotFound)
		save(t, c.Node("a"), absent, 1)
		save(t, c.Node("b"), absent, 10)
		save(t, c.Node("c"), kv.Entry{Key: "new"}, 100) // as a read replica returns it
		everywhere(t, c, "new", "111")
	})
}

func TestSaveOfAnUnresolvedKeyReplacesOnlyTheSiblingThatWasShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		fork(t, a, "k", "11", "12")
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		for range 3 {
			seen := get(t, a, "k")
			require.Equal(t, kv.Disabled, seen.State)
			save(t, a, seen, 100)
		}
		activateAs(t, a, "sum", "sum")
		everywhere(t, c, "k", "313")
	})
}

func TestSaveKeepsTheExpiryTimeThatTheKeyHasNow(t *testing.T) {
	byDeletes{byDefault: "5", hidden: "15"}.run(t, func(t *testing.T, o kv.TableOptions, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, o)
			a := c.Node("a")
			seen := get(t, a, "k")
			_, err := a.Expire(t.Context(), "carts", "k", time.Minute)
			require.NoError(t, err)
			expires := get(t, a, "k").Expires
			save(t, a, seen, 1)
			require.Equal(t, expires, get(t, a, "k").Expires)

			c.Pass(2 * time.Minute)
			save(t, a, seen, 5)
			everywhere(t, c, "k", want) // the edit is not lost, and what had expired does not return
			_, err = trySave(t.Context(), a, get(t, a, "k"), 0, kv.WithTTL(time.Hour))
			require.NoError(t, err)
			require.InDelta(t, time.Hour, get(t, a, "k").TTL, float64(time.Second))
		})
	})
}

func TestSaveIntoAReplacedTableNeedsItsConsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSums(t, kv.TableOptions{})
		a := c.Node("a")
		seen := get(t, a, "k")
		absent, _ := a.Get(t.Context(), "carts", "new")
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Handler: "sum"})
		require.NoError(t, err)
		put(t, a, "carts", "k", "500")
		_, err = trySave(t.Context(), a, seen, 1)
		require.ErrorIs(t, err, kv.ErrBadContext)
		require.ErrorContains(t, err, "--accept-old-writes")

		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{AcceptOldWrites: true})
		require.NoError(t, err)
		save(t, a, seen, 1)
		save(t, a, absent, 7)
		everywhere(t, c, "k", "501")
		everywhere(t, c, "new", "7")
		for _, context := range []string{seen.Context + push.CopySuffix, push.PendingPrefix + "abc", "nonsense", kv.Tag(seen.Context)} {
			seen.Context = context
			_, err = trySave(t.Context(), a, seen, 1)
			require.ErrorIs(t, err, kv.ErrBadContext, context)
		}
	})
}

func TestSaveNeedsATableThatMergesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		siblings, ordered := openWith(t, kv.TableOptions{}), openSums(t, kv.TableOptions{Order: kv.HomeOrder})
		put(t, siblings.Node("a"), "carts", "k", "10")
		for _, c := range []*enginetest.Cluster{siblings, ordered} {
			_, err := trySave(t.Context(), c.Node("a"), get(t, c.Node("a"), "k"), 1)
			require.ErrorIs(t, err, kv.ErrUnsupported)
			require.ErrorContains(t, err, "update")
		}
	})
}

func TestLateWriteIsRefusedOnlyIfItWouldFailAReadableKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		forgotten := get(t, c.Node("a"), "k")
		add(t, c.Node("a"), 0)
		seen := get(t, c.Node("a"), "k")
		add(t, c.Node("a"), 1)
		requireNoHistory(t, c)
		restart()
		a := c.Node("a")
		err := tryPut(t.Context(), a, "k", "110", kv.WithContext(seen.Context))
		require.ErrorIs(t, err, kv.ErrStaleContext)
		require.ErrorContains(t, err, "--base-file")
		_, err = a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(seen.Context))
		require.ErrorIs(t, err, kv.ErrStaleContext)
		alterCarts(t, a, kv.TableOptions{Deletes: kv.HiddenDeletes})
		_, err = a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(seen.Context))
		require.NoError(t, err, "a hidden delete loses anyway")
		everywhere(t, c, "k", "11")
		require.NoError(t, tryPut(t.Context(), a, "k", "110", kv.WithContext(seen.Context), kv.WithBase(seen.Value)))
		everywhere(t, c, "k", "111")

		_, err = a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		unresolved := get(t, a, "k")
		require.ErrorIs(t, tryPut(t.Context(), a, "k", "120", kv.WithContext(forgotten.Context)), kv.ErrStaleContext, "the key would fail once its handler is back")
		edit(t, a, unresolved, 0)
		activateAs(t, a, "sum", "sum")
		require.ErrorIs(t, tryPut(t.Context(), a, "k", "7", kv.WithContext(unresolved.Context)), kv.ErrStaleContext, "a second merge by hand")
		require.Equal(t, kv.Single, get(t, a, "k").State)
	})
}

func TestSaveWithAnotherBaseThanWasReadIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		single := get(t, c.Node("a"), "k")
		written := save(t, c.Node("b"), single, 1)
		own := save(t, c.Node("a"), single, 1)
		merged := get(t, c.Node("a"), "k")
		add(t, c.Node("b"), 100)
		requireNoHistory(t, c)
		restart()
		s := openShop(t, c.Node("a"))
		for _, wrong := range []kv.Entry{single, written, own, merged} {
			wrong.Value = []byte("112")
			s.isBlocked(c.Node("a"), s.adds(wrong, -103), "bad_context")
		}
		restored := fresh(t, 2)
		restore(t, restored, backUp(t, c.Node("a")), kv.RestoreStorage(kv.InMemory))
		for _, at := range []*enginetest.Node{c.Node("a"), restored} {
			for _, seen := range []kv.Entry{single, written, own, merged} {
				wrong := seen
				wrong.Value = get(t, at, "k").Value
				_, err := kv.Save(t.Context(), at, "carts", wrong, []byte("9"))
				require.ErrorIs(t, err, kv.ErrBadContext)
				require.ErrorContains(t, err, "send that value unchanged")
				save(t, at, seen, -1)
			}
			require.Equal(t, "108", string(get(t, at, "k").Value))
		}
	})
}
