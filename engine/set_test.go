package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

func TestValueShowsWhatGetShows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, engine.TableOptions{Deletes: engine.VisibleDeletes})
		a := c.Node("a")
		put(t, a, "carts", "plain", "apples")
		put(t, a, "carts", "empty", "")
		put(t, a, "carts", "lasting", "apples", kv.WithTTL(time.Hour))
		put(t, a, "carts", "deleted", "apples")
		fork(t, a, "conflict", "apples", "pears")
		isolate(c) // so that what is over stays in memory
		put(t, a, "carts", "ended", "apples", kv.WithTTL(time.Second))
		_, err := a.Delete(t.Context(), "carts", []string{"deleted"})
		require.NoError(t, err)
		c.Pass(2 * time.Second)

		for _, key := range []string{"plain", "empty", "lasting", "deleted", "conflict", "ended", "absent", ""} {
			entry, wanted := a.Get(t.Context(), "carts", key)
			value, version, err := a.Engine.Value(t.Context(), "carts", key)
			require.Equal(t, wanted, err, key)
			require.Equal(t, entry.Value, value, key)
			if len(entry.Siblings) == 1 {
				require.Equal(t, entry.Siblings[0].Dot, version.String(), key)
			} else {
				require.Zero(t, version, key)
			}
		}
	})
}

func TestSetIsAPutWithoutAResult(t *testing.T) {
	for _, order := range []kv.Order{kv.AnyOrder, kv.HomeOrder} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, engine.TableOptions{Order: order, TTL: "1h"})
			ctx, a, value := t.Context(), c.Node("a"), []byte("apples")
			stale := token(t, a, "carts", "anna")
			require.NoError(t, a.Set(ctx, "carts", "anna", value))
			copy(value, "spoilt")
			everywhere(t, c, "anna", "apples")
			require.InDelta(t, time.Hour, get(t, a, "anna").TTL, float64(time.Second))

			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfAbsent()), engine.ErrConflict)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfUnchanged(stale)), engine.ErrConflict)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.IfUnchanged("")), engine.ErrBadContext)
			require.ErrorIs(t, a.Set(ctx, "carts", "", value), engine.ErrBadKey)
			require.ErrorIs(t, a.Set(ctx, "none", "anna", value), engine.ErrNoTable)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", make([]byte, engine.MaxValueBytes+1)), engine.ErrValueTooLarge)
			isolate(c)
			require.ErrorIs(t, a.Set(ctx, "carts", "anna", value, kv.WithAck(kv.AckQuorum)), engine.ErrNoQuorum)
			everywhere(t, c, "anna", "apples")
		})
	}
}

func TestLoneNodeIsNotOverloadedByWhatNobodyIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		a, large := c.Node("a"), make([]byte, engine.MaxValueBytes)
		put(t, a, "carts", "small", "1")
		read := token(t, a, "carts", "small")
		c.Pass(time.Second)
		for range 8 {
			require.NoError(t, a.Set(t.Context(), "carts", "large", large))
		}
		put(t, a, "carts", "small", "2", kv.IfUnchanged(read))
	})
}
