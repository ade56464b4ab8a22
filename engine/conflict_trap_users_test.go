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
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

func (unlimitedUser) TakeTurn(context.Context) (func(), error) { return func() {}, nil }

func asEndUser(t *testing.T, subject string) context.Context {
	t.Helper()
	return caller.WithEndUser(t.Context(), "app:"+subject, unlimitedUser{})
}

// forkAs lets two end users create a key concurrently, and returns the error of the second.
func forkAs(t *testing.T, n *enginetest.Node, key, first, second string) error {
	t.Helper()
	before := kv.WithContext(token(t, n, "carts", key))
	require.NoError(t, putCart(asEndUser(t, first), n, key, "1", before))
	return putCart(asEndUser(t, second), n, key, "2", before)
}

func TestEndUsersTrapsRestartOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a")
		require.NoError(t, forkAs(t, c.Node("a"), "first", "eve", "eve"))
		a := restart(t, c, 1)
		put(t, a, "carts", "first", "overwritten") // the restart must outlast its conflict
		for i, pause := range []time.Duration{0, 0, 0, 0, 58 * time.Minute} {
			c.Pass(pause)
			name := fmt.Sprint("user", i)
			require.NoError(t, forkAs(t, a, name, name, name))
			c.Pass(5 * time.Second)
			quarantined(t, c, name)
			require.Equal(t, 1, c.Count(engine.EventRestart))
		}
		c.Pass(2 * time.Minute)
		require.NoError(t, forkAs(t, a, "later", "eve", "eve"))
		a = restart(t, c, 2)

		// Other users' traps still restart. Eve's restart counts towards their limit.
		for nth := 3; nth <= 4; nth++ {
			fork(t, a, fmt.Sprint("own", nth), "1", "2")
			a = restart(t, c, nth)
		}
		fork(t, a, "third", "1", "2")
		c.Pass(5 * time.Second)
		quarantined(t, c, "third")
		require.Equal(t, 4, c.Count(engine.EventRestart))
	})
}

func TestAnEndUsersQuarantinesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numKeys, bound = 40, 16
		c := open(t, "trap", "a", "b", "c")
		require.NoError(t, forkAs(t, c.Node("a"), "0", "eve", "eve"))
		restart(t, c, 1)
		c.Pass(20 * time.Second)
		a := c.Node("a")
		for i := 1; i < numKeys; i++ { // without a trial, as if the two writes had gone to different nodes
			ctx, key := caller.WithUser(t.Context(), "app:eve"), strconv.Itoa(i)
			before := kv.WithContext(token(t, a, "carts", key))
			require.NoError(t, putCart(ctx, a, key, "1", before))
			require.NoError(t, putCart(ctx, a, key, "2", before))
			c.Pass(500 * time.Millisecond)
		}
		c.Pass(5 * time.Second)
		require.Equal(t, 1, c.Count(engine.EventRestart))
		for _, name := range c.Names() {
			require.Equal(t, bound, engine.NumQuarantines(c.Node(name).Engine), name)
			status, err := c.Node(name).Status(t.Context())
			require.NoError(t, err)
			require.Equal(t, numKeys, status.Unresolved["carts"], name)
			for _, entry := range journal(t, c.Node(name)) {
				require.Equal(t, kv.Quarantined, entry.State, "%s at %s", entry.Key, name)
			}
		}
		quarantined(t, c, strconv.Itoa(numKeys-1))

		require.ErrorIs(t, forkAs(t, a, "more", "eve", "eve"), kv.ErrInvalidValue)
		require.NoError(t, putCart(asEndUser(t, "eve"), a, "more", "2", kv.WithContext(get(t, a, "more").Context)))
		require.NoError(t, forkAs(t, a, "annas", "anna", "anna"))
		c.Pass(5 * time.Second)
		require.Equal(t, bound+1, engine.NumQuarantines(a.Engine))
	})
}

func TestAnEndUserCannotQuarantineAnothersVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "trap", "a")
		a := c.Node("a")
		require.ErrorIs(t, forkAs(t, a, "k", "anna", "eve"), kv.ErrInvalidValue)
		require.Equal(t, kv.Single, get(t, a, "k").State)

		before := kv.WithContext(token(t, a, "carts", "broken"))
		fork(t, a, "broken", "1", "2")
		require.NoError(t, putCart(asEndUser(t, "eve"), a, "broken", "3", before), "the key is unresolved anyway")
	})
}
