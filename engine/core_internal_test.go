package engine

import (
	"context"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestEveryPartKnowsItsNeighbours(t *testing.T) {
	c := newSolo(t).core()
	c.setAsideForReplay() // replaces some of them
	core := reflect.ValueOf(c).Elem()
	parts := map[reflect.Type]uintptr{}
	for field, part := range core.Fields() {
		parts[reflect.PointerTo(field.Type)] = part.UnsafeAddr()
	}
	known := 0
	for field, part := range core.Fields() {
		if part.Kind() != reflect.Struct {
			continue
		}
		for neighbour, at := range part.Fields() {
			if is, ok := parts[neighbour.Type]; ok {
				require.Equal(t, is, at.Pointer(), "%s.%s", field.Name, neighbour.Name)
				known++
			}
		}
	}
	require.Positive(t, known)
}

// ticksOf counts the ticks of node a that have an effect within a period.
func ticksOf(f *testCluster, d time.Duration) (ticks int) {
	for end := f.now.Add(d); f.now.Before(end); {
		last := f.core("a").lastTick
		if f.run(TickInterval); f.core("a").lastTick.After(last) {
			ticks++
		}
	}
	return ticks
}

func TestIdleNodeTicksWithItsHeartbeatsAloneUntilSomethingHappens(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.InMemory})
	f.run(2 * idleAfter)
	require.Equal(t, 8, ticksOf(f, 2*time.Second))

	_, err := f.nodes["b"].d.Call(func(ctx context.Context, e *Engine) error { return e.Set(ctx, "t", "k", nil, kv.WithAck(kv.AckLocal)) }, nil)
	require.NoError(t, err)
	f.run(TickInterval)
	require.Equal(t, 40, ticksOf(f, 2*time.Second))
}

func TestIdleNodeMissesAMemberAsSoonAsAnyOther(t *testing.T) {
	s := newSolo(t)
	other := clock.ActorFrom([16]byte{9})
	for range 2 * idleAfter / TickInterval {
		s.now = s.now.Add(TickInterval)
		s.d.Step(s.now, s.hello("b", other), Tick{})
	}
	require.Greater(t, s.now.Sub(s.core().lastActivity), idleAfter)
	silent := s.now
	for len(s.core().members.sorted) > 0 {
		s.now = s.now.Add(time.Millisecond)
		s.d.Step(s.now, Tick{})
	}
	require.Equal(t, s.core().shared.cfg.SuspectAfter+time.Millisecond, s.now.Sub(silent))
}

func TestNewMemberIsGreetedBeforeItIsAskedAnything(t *testing.T) {
	s := newSolo(t, func(c *Config) { c.ExpectPeers = true })
	var sent []string
	for _, e := range s.d.Step(s.now, s.hello("b", clock.ActorFrom([16]byte{9})), Tick{}) {
		if f, is := e.(Transmit); is {
			sent = append(sent, FrameName(f.Payload))
		}
	}
	require.Equal(t, []string{"hello", "pull"}, slices.Compact(sent), "what comes from a stranger is dropped")
}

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

// A call may have passed all checks when its node goes down for a restart. The next incarnation
// then owns the replicas.
func TestWriteOfAnEarlierIncarnationThatIsUnderWayWritesNothing(t *testing.T) {
	earlier := bootAlone(t, 1, nil)
	_, err := earlier.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, "carts", kv.TableOptions{})
		return err
	}, func(int, error) {})
	require.NoError(t, err)
	carts, err := earlier.core.shared.store.table("carts")
	require.NoError(t, err)
	_, carried, err := earlier.Close(time.Now())
	require.NoError(t, err)
	later := bootAlone(t, 2, carried)

	_, err = earlier.engine.applyPrepared(t.Context(), writeRequest{table: carts}, []replica.Write{{Key: "k", Value: []byte("v")}})
	require.ErrorIs(t, err, kv.ErrClosed)
	held, err := later.Held("carts", "k")
	require.NoError(t, err)
	require.Empty(t, held.Versions)
}

// An incarnation that pointed to its predecessor would keep all earlier ones in memory.
func TestIncarnationThatIsOverIsNotKeptInMemory(t *testing.T) {
	earlier := bootAlone(t, 1, nil)
	over := weak.Make(earlier.core)
	_, carried, err := earlier.Close(time.Now())
	require.NoError(t, err)
	later := bootAlone(t, 2, carried)
	runtime.GC()
	require.Nil(t, over.Value())
	runtime.KeepAlive(later)
}
