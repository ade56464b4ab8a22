package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// ticksOf counts the ticks of node a that have an effect within a time.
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
	f.create("a", "t", TableOptions{Storage: InMemory})
	f.run(2 * idleAfter)
	require.Equal(t, 8, ticksOf(f, 2*time.Second))

	_, err := f.nodes["b"].d.Call(func(ctx context.Context, e *Engine) error { return e.Set(ctx, "t", "k", nil, WithAck(AckLocal)) }, nil)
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
	require.Equal(t, s.core().cfg.SuspectAfter+time.Millisecond, s.now.Sub(silent))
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
