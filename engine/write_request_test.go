package engine_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// wayIn creates a key of the table carts, as the user of ctx.
type wayIn func(ctx context.Context, t *testing.T, at *enginetest.Node, key, value string) error

func waysIn() map[string]wayIn {
	return map[string]wayIn{
		"put": func(ctx context.Context, _ *testing.T, at *enginetest.Node, key, value string) error {
			return tryPut(ctx, at, key, value)
		},
		"set": func(ctx context.Context, _ *testing.T, at *enginetest.Node, key, value string) error {
			return at.Set(ctx, "carts", key, []byte(value))
		},
		"home": func(ctx context.Context, _ *testing.T, at *enginetest.Node, key, value string) error {
			return tryPut(ctx, at, key, value, kv.IfAbsent())
		},
		"redis": func(ctx context.Context, _ *testing.T, at *enginetest.Node, key, value string) error {
			batch := &redis.Batch{Commands: resp.AppendCommand(nil, "SET", key, value), Writes: true}
			return engine.RedisTables(at.Engine).Run(ctx, "carts", batch, &redis.Result{})
		},
		"push": func(ctx context.Context, t *testing.T, at *enginetest.Node, key, value string) error {
			t.Helper()
			w := openShop(t, at).creates(key, 0)
			w.Value, w.Number = []byte(value), uint64(len(value))
			answers, err := at.Push(ctx, caller.User(ctx), []push.Write{w})
			if err == nil && answers[0].Outcome != push.Delivered {
				return errors.New(answers[0].Message)
			}
			return err
		},
	}
}

func TestAllWaysInGiveTheSameAuthorExpiryAndRefusal(t *testing.T) {
	for name, write := range waysIn() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openLimited(t, kv.TableOptions{}, smallLimit, smallLimit)
				a, o := c.Node("a"), kv.TableOptions{TTL: "1h"}
				if name == "redis" {
					o.Type = kv.Redis
				}
				_, err := a.CreateTable(t.Context(), "carts", o)
				require.NoError(t, err)
				if name != "redis" {
					activateAs(t, a, "sum", "sum")
				}
				c.Pass(2 * time.Second)
				asAnna := caller.WithUser(t.Context(), "anna")

				isolate(c.Cluster)
				c.Pass(15 * time.Second)
				require.NoError(t, write(asAnna, t, a, "k", "1"))
				require.InDelta(t, time.Hour, get(t, a, "k").TTL, float64(time.Second))
				require.NoError(t, tryPut(t.Context(), c.Node("b"), "k", "2"))
				heal(c.Cluster)
				conflict, err := a.Conflict(t.Context(), get(t, a, "k").Conflict)
				require.NoError(t, err)
				own := slices.IndexFunc(conflict.Versions, func(v kv.Version) bool { return string(v.Value) == "1" })
				require.Equal(t, "anna", conflict.Versions[own].Author.User)

				c.fill("a")
				require.ErrorContains(t, write(asAnna, t, a, "large", strings.Repeat("1", fillBytes)), kv.ErrMemoryFull.Error())
			})
		})
	}
}
