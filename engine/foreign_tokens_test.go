package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// The new cluster has the same node name, table, epoch and values, and makes the same number of writes.
func TestTokensOfOneClusterDoNotPassForThoseOfItsRestoredCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, restored := fresh(t, 1), fresh(t, 2)
		create(t, old, "carts", "")
		put(t, old, "carts", "k", "1")
		restore(t, restored, backUp(t, old))
		put(t, old, "carts", "lost", "1")
		seen, resume := token(t, old, "carts", "k"), resumes(t, old, kv.SinceNow)
		write := func(o engine.WriteOption) error {
			_, err := restored.Put(t.Context(), "carts", []engine.KV{{Key: "k", Value: []byte("blind")}}, o)
			return err
		}
		for _, value := range []string{"2", "3", "1"} {
			require.ErrorIs(t, write(engine.WithContext(seen)), engine.ErrBadContext)
			require.ErrorIs(t, write(engine.IfUnchanged(seen)), engine.ErrBadContext)
			require.ErrorIs(t, write(engine.IfUnchanged(engine.Tag(seen))), engine.ErrConflict)
			require.NotEqual(t, engine.Tag(seen), engine.Tag(token(t, restored, "carts", "k")))
			put(t, restored, "carts", "k", value)
			resumes(t, restored, resume, string(kv.Restarted), "k="+value)
		}
	})
}
