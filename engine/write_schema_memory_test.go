package engine_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

func TestAnEndUsersValueWaitsForTheMemoryOfItsCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := memlimit.New(memlimit.MinBytes)
		n := enginetest.NewCluster(t, 1).Start("a", func(cfg *engine.Config) { cfg.Memory = limit })
		require.NoError(t, n.AwaitReady(t.Context()))
		_, err := n.CreateTable(t.Context(), "lists", kv.TableOptions{Schema: `{"type":"array"}`})
		require.NoError(t, err)
		room, began := limit.Room(), time.Now()
		limit.Force(room)
		time.AfterFunc(5*time.Second, func() { limit.Release(room) })
		ctx := memlimit.WithUser(caller.WithEndUser(t.Context(), "app:anna", unlimitedUser{}), new(memlimit.User))
		_, err = n.Put(ctx, "lists", []kv.KV{{Key: "k", Value: []byte("[" + strings.Repeat("1,", 10_000) + "1]")}})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(began), 5*time.Second)
		require.Zero(t, limit.Usage()[memlimit.Requests])
	})
}
