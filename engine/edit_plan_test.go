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

// slowMerges takes three seconds for each call of a handler.
type slowMerges struct {
	enginetest.Handlers
	engine.LoadedHandler
}

func (r slowMerges) Load(ctx context.Context, module []byte, l kv.Limits) (_ engine.LoadedHandler, err error) {
	r.LoadedHandler, err = r.Handlers.Load(ctx, module, l)
	return r, err
}

func (r slowMerges) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	<-time.After(3 * time.Second)
	return r.LoadedHandler.Judge(ctx, key, versions, base)
}

// One watcher runs the merge. The other waits for it, gives up, and is shown the key as unavailable.
func TestWatcherGetsTheResultOfAMergeThatItCouldNotWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.UseResolver(slowMerges{})
		c.StartAll("a", "b")
		a := c.Node("a")
		create(t, a, "carts", "sum")
		put(t, a, "carts", "k", "10")
		var last [2]atomic.Value
		var numUnavailable atomic.Int64
		for i := range last {
			changes := a.Watch(t.Context(), "carts", kv.Pattern{})
			go func() {
				for change, err := range changes {
					if err != nil { // the test has ended
						return
					}
					if last[i].Store(string(change.Entry.Value)); change.Entry.State == kv.Unavailable {
						numUnavailable.Add(1)
					}
				}
			}()
		}
		read := get(t, a, "k")
		edit(t, a, read, 1)
		edit(t, a, read, 2)
		c.Pass(time.Minute)
		require.Positive(t, numUnavailable.Load())
		require.Equal(t, []any{"13", "13"}, []any{last[0].Load(), last[1].Load()})
	})
}
