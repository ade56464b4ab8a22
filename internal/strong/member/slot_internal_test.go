package member

import (
	"context"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// fillableDisk outlives its members, and fails writes while it is full.
type fillableDisk struct {
	*volatile

	isFull atomic.Bool
}

func (f *fillableDisk) Write(b store.Batch) error {
	if f.isFull.Load() {
		return syscall.ENOSPC
	}
	return f.volatile.Write(b)
}

func TestStoreThatHasFailedIsUsedAgainOnceItWorks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ctx, fake := t.Context(), &fillableDisk{volatile: &volatile{rows: store.NewMemory()}}
		s := NewSlot(Config{
			Name: "a", Dir: dir, Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {},
			openDisk: func(Config) (strong.Disk, func() error, error) { return fake, func() error { return nil }, nil },
		})
		s.Resume()
		defer func() { require.NoError(t, s.Close()) }()
		put := func(value string) error {
			_, err := s.Member().Put(ctx, "bank", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.WriteOptions{})
			return err
		}
		require.NoError(t, s.Member().Found(ctx, nil))
		require.NoError(t, s.Member().CreateTable(ctx, "bank", kv.TableOptions{}))
		require.NoError(t, put("answered"))

		fake.isFull.Store(true)
		require.Error(t, put("refused"))
		<-time.After(3*reopenPause + reopenPause/2)
		require.Contains(t, s.Health(ctx).Problem, syscall.ENOSPC.Error())
		require.True(t, s.Member().Knows("bank"))
		require.ErrorIs(t, put("refused"), kv.ErrNotReady)

		fake.isFull.Store(false)
		<-time.After(2 * reopenPause)
		e, err := s.Member().Get(ctx, "bank", "k")
		require.NoError(t, err)
		require.Equal(t, "answered", string(e.Value))
		require.NoError(t, put("again"))
		require.Empty(t, s.Health(ctx).Problem)
	})
}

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
		require.True(t, isBoundAfterAWhile(t.Context()), "a may have bootstrapped the group")

		net.Heal()
		slotOn(t, net, "a", "a2")
		require.False(t, isBoundAfterAWhile(t.Context()))
		require.False(t, b.Member().IsFounded())
	})
}

func TestStorageMaySpellDiskEitherWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, m := t.Context(), new(hub).start(t, "a").Member()
		require.NoError(t, m.Found(ctx, nil))
		for _, storage := range []kv.Storage{"disk", "disc"} {
			require.NoError(t, m.CreateTable(ctx, "t", kv.TableOptions{Storage: storage}))
			require.NoError(t, m.AlterTable(ctx, "t", kv.TableOptions{Storage: storage}))
			info, err := m.Table(ctx, "t")
			require.NoError(t, err)
			require.Equal(t, kv.OnDisk, info.Options.Storage)
		}
	})
}
