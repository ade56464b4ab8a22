package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// shortResolver has no memory for loads or for calls while those flags are set.
type shortResolver struct {
	enginetest.Handlers
	engine.LoadedHandler

	failsLoads, failsCalls *atomic.Bool
}

func (r shortResolver) Load(ctx context.Context, module []byte, l kv.Limits) (_ engine.LoadedHandler, err error) {
	if r.failsLoads.Load() {
		return nil, kv.ErrOverloaded
	}
	r.LoadedHandler, err = r.Handlers.Load(ctx, module, l)
	return r, err
}

func (r shortResolver) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	if r.failsCalls.Load() {
		return engine.Verdict{}, kv.ErrOverloaded
	}
	return r.LoadedHandler.Judge(ctx, key, versions, base)
}

func TestAKeyIsUnavailableOnlyWhileItsHandlerLacksMemory(t *testing.T) {
	for _, failsLoads := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, r := enginetest.NewCluster(t, 1), shortResolver{failsLoads: new(atomic.Bool), failsCalls: new(atomic.Bool)}
			c.UseResolver(r)
			c.StartAll("a")
			create(t, c.Node("a"), "carts", "union")
			r.failsLoads.Store(failsLoads)
			r.failsCalls.Store(!failsLoads)
			c.StartAll("b")
			fork(t, c.Node("a"), "k", "x", "y")
			c.Pass(time.Second)
			b := c.Node("b")
			require.Equal(t, kv.Unavailable, get(t, b, "k").State)

			var watched atomic.Value
			go func() {
				for change, err := range b.Watch(t.Context(), "carts", kv.Pattern{}) {
					if err == nil && change.Entry.Key == "k" {
						watched.Store(change.Entry.State)
					}
				}
			}()
			c.Pass(2 * time.Minute)
			require.Equal(t, kv.Unavailable, watched.Load())
			require.Less(t, c.Count(engine.EventError), 40, "the retries back off")

			r.failsLoads.Store(false)
			r.failsCalls.Store(false)
			c.Pass(10 * time.Second)
			require.Equal(t, kv.Resolved, watched.Load())
			require.Equal(t, kv.Resolved, get(t, b, "k").State)
			require.Zero(t, c.Count(engine.EventTrap)+c.Count(engine.EventRestart))
		})
	}
}
