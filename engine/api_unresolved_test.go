package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// unresolvedKey returns a cluster in which the key k of carts has the siblings 1 and 2, which the
// handler of that name leaves in the given state.
func unresolvedKey(t *testing.T, name string, state kv.State) *enginetest.Cluster {
	t.Helper()
	c := openWith(t, kv.TableOptions{})
	modules := map[kv.State]string{kv.Kept: "keep", kv.Failed: "fail", kv.Quarantined: "trap"}
	if state == kv.Disabled {
		activateAs(t, c.Node("a"), name, "union")
		_, err := c.Node("a").Disable(t.Context(), "carts")
		require.NoError(t, err)
	} else {
		activateAs(t, c.Node("a"), name, modules[state])
	}
	fork(t, c.Node("a"), "k", "1", "2")
	return c
}

func joinSiblings(there kv.Entry) (value []byte, _ error) {
	for _, v := range there.Siblings {
		value = append(value, v.Value...)
	}
	return value, nil
}

func TestNoReadModifyWriteDiscardsSiblingsThatJSONMergeHasNotResolved(t *testing.T) {
	for _, state := range []kv.State{kv.Kept, kv.Failed, kv.Quarantined, kv.Disabled} {
		t.Run(string(state), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := unresolvedKey(t, "json-merge", state)
				b, ctx := c.Node("b"), t.Context()
				before := get(t, b, "k")
				require.Equal(t, state, before.State)

				_, err := b.Update(ctx, "carts", "k", joinSiblings)
				require.ErrorIs(t, err, kv.ErrConflict)
				require.ErrorContains(t, err, "("+string(state))
				require.ErrorContains(t, err, before.Reason)
				advice := "kvnode conflict resolve " + before.Conflict
				if state == kv.Disabled {
					advice = "kvnode plugin rollback"
				}
				require.ErrorContains(t, err, advice)
				_, err = b.UpdateAll(ctx, "carts", joinSiblings)
				require.ErrorIs(t, err, kv.ErrConflict)
				_, err = b.Incr(ctx, "carts", "k", 1)
				require.ErrorIs(t, err, kv.ErrUnsupported)
				require.ErrorIs(t, tryPut(ctx, b, "k", "3", kv.IfPresent()), kv.ErrConflict)
				_, err = b.Delete(ctx, "carts", []string{"k"}, kv.IfPresent())
				require.ErrorIs(t, err, kv.ErrConflict)
				require.Equal(t, before.Siblings, get(t, b, "k").Siblings)

				_, err = b.Expire(ctx, "carts", "k", time.Hour)
				require.NoError(t, err)
				_, err = b.Persist(ctx, "carts", "k")
				require.NoError(t, err)
				_, err = b.Update(ctx, "carts", "k", joinSiblings, kv.AllowUnresolved())
				require.NoError(t, err)
				everywhere(t, c, "k", "12")
			})
		})
	}
}

func TestUpdateGetsTheSiblingsThatAnotherHandlerHasNotResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := unresolvedKey(t, "other", kv.Failed)
		_, err := c.Node("b").Update(t.Context(), "carts", "k", joinSiblings)
		require.NoError(t, err)
		everywhere(t, c, "k", "12")
	})
}

func TestUpdateGetsWhatJSONMergeHasResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		activateAs(t, c.Node("a"), "json-merge", "union")
		fork(t, c.Node("a"), "k", "1", "2")
		_, err := c.Node("b").Update(t.Context(), "carts", "k", func(e kv.Entry) ([]byte, error) { return []byte(string(e.Value) + "+"), nil })
		require.NoError(t, err)
		everywhere(t, c, "k", "1,2+")
	})
}

func TestUnresolvedKeyOfAThreeWayTableKeepsItsEditsThroughExpireAndUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "sum", "a", "b")
		a, ctx := c.Node("a"), t.Context()
		_, err := a.ActivateAs(ctx, "carts", "carts", kv.MergeThreeWay)
		require.NoError(t, err)
		put(t, a, "carts", "k", "10")
		_, err = a.Disable(ctx, "carts")
		require.NoError(t, err)
		fork(t, a, "k", "11", "11", "12")
		requireUnresolved(t, c, 1)

		_, expireErr := a.Expire(ctx, "carts", "k", time.Hour)
		_, updateErr := a.Update(ctx, "carts", "k", joinSiblings)
		_, err = a.ActivateAs(ctx, "carts", "carts", kv.MergeThreeWay)
		require.NoError(t, err)
		everywhere(t, c, "k", "14")
		require.ErrorIs(t, expireErr, kv.ErrConflict)
		require.ErrorIs(t, updateErr, kv.ErrConflict)
	})
}
