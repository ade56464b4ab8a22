package engine

import (
	"context"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// noHandlers is a resolver of a node without handlers.
type noHandlers struct{ Resolver }

func (noHandlers) Rewriter() int { return 1 }

// bootAlone boots an incarnation of a node that has no peers.
func bootAlone(t *testing.T, actor byte, carried *CarriedState) *Driver {
	t.Helper()
	d, err := NewDriver(Config{Name: "a", Actor: clock.ActorFrom([clock.ActorSize]byte{actor}), Legacy: carried}, noHandlers{})
	require.NoError(t, err)
	d.Step(time.Now(), Tick{})
	return d
}

// A call may have passed all checks when its node goes down for a restart; the next incarnation has the replicas then.
func TestWriteOfAnEarlierIncarnationThatIsUnderWayWritesNothing(t *testing.T) {
	earlier := bootAlone(t, 1, nil)
	_, err := earlier.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, "carts", TableOptions{})
		return err
	}, func(int, error) {})
	require.NoError(t, err)
	carts, err := earlier.engine.core.store.table("carts")
	require.NoError(t, err)
	_, carried, err := earlier.Close(time.Now())
	require.NoError(t, err)
	later := bootAlone(t, 2, carried)

	_, err = earlier.engine.applyBounded(t.Context(), carts, []replica.Write{{Key: "k", Value: []byte("v")}})
	require.ErrorIs(t, err, ErrClosed)
	held, err := later.Held("carts", "k")
	require.NoError(t, err)
	require.Empty(t, held.Versions)
}

// An incarnation that knew its predecessor would know all that there have been since the process began.
func TestIncarnationThatIsOverIsNotKeptInMemory(t *testing.T) {
	earlier := bootAlone(t, 1, nil)
	over := weak.Make(earlier.engine.core)
	_, carried, err := earlier.Close(time.Now())
	require.NoError(t, err)
	later := bootAlone(t, 2, carried)
	runtime.GC()
	require.Nil(t, over.Value())
	runtime.KeepAlive(later)
}
