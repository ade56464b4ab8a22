package member

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/strong"
)

func slotOn(t *testing.T, net *bus.Memory, name, id string) *Slot {
	t.Helper()
	s, node := NewSlot(Config{Name: name, Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {}}), net.NamedNode(name, id)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	_, err := s.Wake()
	require.NoError(t, err)
	frames, err := node.Port("frames")
	require.NoError(t, err)
	hellos, err := node.Port("hellos")
	require.NoError(t, err)
	s.Attach(frames, hellos)
	return s
}

func TestPromiseToALostDiskEndsOnceAllNodesArePresentWithoutItsGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := bus.NewMemory(bus.MemoryConfig{})
		t.Cleanup(net.Close)
		a, b := slotOn(t, net, "a", "a1"), slotOn(t, net, "b", "b1")
		time.AfterFunc(2*time.Second, func() { net.Cut([]string{"a"}, []string{"b"}) })
		require.ErrorIs(t, a.Member().Found(t.Context(), []string{"b", "absent"}), strong.ErrNotBootstrapped)
		require.NoError(t, a.Close())
		isBoundAfterAWhile := func(ctx context.Context) bool {
			for range 2 * promiseTimeout / time.Second {
				<-time.After(time.Second)
				require.NoError(t, b.MindPromise(ctx, []string{"a", "b"}))
			}
			status, err := b.Member().status(ctx)
			require.NoError(t, err)
			return status.Origin != 0
		}
		require.True(t, isBoundAfterAWhile(t.Context()), "a may have founded the group")

		net.Heal()
		slotOn(t, net, "a", "a2")
		require.False(t, isBoundAfterAWhile(t.Context()))
		require.False(t, b.Member().IsFounded())
	})
}
