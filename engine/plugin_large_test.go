package engine_test

import (
	"context"
	"strconv"
	"strings"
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

// turnResolver makes calls for keys that start with "large" wait until turn is closed.
type turnResolver struct {
	enginetest.Handlers
	engine.LoadedHandler

	turn    chan struct{}
	waiting *atomic.Int32
}

func (r turnResolver) Load(ctx context.Context, module []byte, l kv.Limits) (_ engine.LoadedHandler, err error) {
	r.LoadedHandler, err = r.Handlers.Load(ctx, module, l)
	return r, err
}

func (r turnResolver) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	if strings.HasPrefix(key, "large") {
		r.waiting.Add(1)
		select {
		case <-r.turn:
		case <-ctx.Done():
			return engine.Verdict{}, ctx.Err()
		}
	}
	return r.LoadedHandler.Judge(ctx, key, versions, base)
}

func TestLargeCallsThatWaitHoldUpNeitherSmallConflictsNorReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numLarge = 30
		c, r := enginetest.NewCluster(t, 1), turnResolver{turn: make(chan struct{}), waiting: new(atomic.Int32)}
		c.UseResolver(r)
		c.StartAll("a", "b")
		a := c.Node("a")
		create(t, a, "carts", "union")
		reinstall(t, a, kv.Limits{MemoryPerByte: 1 << 20})
		for i := range numLarge {
			fork(t, a, "large"+strconv.Itoa(i), strings.Repeat("x", 22), strings.Repeat("y", 22))
		}
		c.Pass(5 * time.Second)
		require.EqualValues(t, 2, r.waiting.Load(), "one at each merger")

		fork(t, a, "small", strings.Repeat("x", 21), strings.Repeat("y", 21))
		c.Pass(time.Second)
		require.Equal(t, 1, c.Count(engine.EventResolved))
		require.Equal(t, kv.Resolved, get(t, c.Node("b"), "small").State)

		close(r.turn)
		c.Pass(time.Second)
		require.Equal(t, numLarge+1, c.Count(engine.EventResolved))
	})
}
