package engine

import (
	"context"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

func TestNodeThatServesAloneTakesEverythingOrNothing(t *testing.T) {
	s, peer := newSolo(t), peerActor(2)
	s.create("carts")
	s.core().boot.standalone = true
	s.step(s.hello("b", peer, func(h *hello) { h.Ready = false }))
	s.step(s.mutation(peer, 1, "k", clock.Context{}))
	require.Zero(t, s.shown("k"))
	s.core().boot.endStandalone()
	s.step(s.mutation(peer, 2, "k", clock.Context{}))
	require.Equal(t, 1, s.shown("k"))
}

// Otherwise the two would form a cluster of their own, whose catalogue would be merged with the
// others' when they meet.
func TestNodeThatServedAloneJoinsTheClusterAndNotAnotherOneThatIsAlone(t *testing.T) {
	s := newSolo(t)
	s.core().boot.standalone = true
	alone := s.hello("b", peerActor(2), func(h *hello) { h.IsStandalone, h.NumKeys = true, 9 })
	s.step(alone)
	require.Equal(t, peerActor(2), s.core().boot.chooseDonor().actor, "it has more keys, and there is nobody else")
	s.step(s.hello("c", peerActor(3), func(h *hello) { h.Tables = []tableDigest{{Clocks: 1}} }))
	require.Equal(t, peerActor(3), s.core().boot.chooseDonor().actor)
}

func TestMemberThatTakesPartIsAwaitedBeforeItSaysSo(t *testing.T) {
	s, peer := newSolo(t), peerActor(2)
	s.create("carts")
	s.hearing(standaloneGrace+time.Second, s.hello("b", peer, func(h *hello) { h.IsStandalone, h.NumKeys = true, 1 }))
	require.Empty(t, s.d.Awaited())
	s.step(s.mutation(peer, 1, "k", clock.Context{}))
	require.Equal(t, []clock.Actor{peer}, s.d.Awaited())
}

// Otherwise the member that named it would decide in its place, and both might accept the same
// condition.
func TestRequestIsPassedOnToAHomeThatHasNotSaidYetThatItIsNoLongerStandalone(t *testing.T) {
	s, asked, named := newSolo(t), peerActor(2), peerActor(3)
	s.create("carts")
	alone := s.hello("c", named, func(h *hello) { h.IsStandalone = true })
	s.step(alone)
	home, isFinal := s.core().forwarder.redirect(&forwardedRequest{home: asked}, named)
	require.Equal(t, named, home)
	require.False(t, isFinal)

	s.hearing(standaloneGrace+time.Second, alone)
	home, isFinal = s.core().forwarder.redirect(&forwardedRequest{home: asked}, named)
	require.Equal(t, asked, home, "it has stayed one")
	require.True(t, isFinal)
}

// A member that keeps appearing and disappearing must not make this node restart forever. It keeps
// serving, and raises an alarm.
func TestWriteOfANodeThatServesAloneDoesNotWaitForThoseItHasFound(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.core().boot.standalone = true
	s.step(s.hello("b", peerActor(2), func(h *hello) { h.Ready = false }))
	acked := 0
	_, err := s.d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "carts", []kv.KV{{Key: "k", Value: []byte("v")}})
		return err //nolint:wrapcheck // the test's own
	}, func(n int, err error) {
		require.NoError(t, err)
		acked = n
	})
	require.NoError(t, err)
	s.step()
	require.Equal(t, 1, acked)
}

func TestNodeThatRestartsFutilelyWaitsAndRaisesAnAlarm(t *testing.T) {
	alarms := 0
	s := newSolo(t, func(cfg *Config) {
		cfg.Events = func(e Event) {
			if e.Kind == EventAlarm {
				alarms++
			}
		}
	})
	s.create("carts")
	c, gone := s.core(), peerActor(3)
	c.boot.futileRestarts = maxFutileRestarts
	missed := catalogue.Retirement{Actor: gone, Retired: true, Entries: []catalogue.RetirementEntry{{ID: c.shared.store.tables["carts"].parts[0].id, Known: []uint64{1, 1}}}}
	_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+gone.String(), c.shared.codec.Encode(missed), c.shared.stamp())
	require.NoError(t, err)
	peer := s.hello("b", peerActor(2))
	require.False(t, restarts(s.hearing(futileRestartPause-time.Second, peer)))
	require.Equal(t, 1, alarms)
	require.True(t, restarts(s.hearing(2*time.Second, peer)))
}

func TestStatusMayBeAskedWhileAStandaloneNodeSetsAsideWhatItHas(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	done := make(chan error)
	go func() {
		for range 100 {
			if _, err := s.d.engine.Status(t.Context()); err != nil {
				done <- err
				return
			}
		}
		close(done)
	}()
	for range 100 {
		s.core().setAsideForReplay()
	}
	require.NoError(t, <-done)
}

// A table that is created while a standalone node sets its data aside would otherwise stay open,
// though no other node knows it.
func TestNoTableStaysWhenAStandaloneNodeSetsAsideWhatItHas(t *testing.T) {
	s := newSolo(t)
	space := s.core().shared.store
	space.mu.RLock()
	aside := make(chan *replaySet)
	go func() { aside <- space.setAside() }()
	for space.mu.TryRLock() { // until it waits for the lock
		space.mu.RUnlock()
		runtime.Gosched()
	}
	space.setTableLocked(newTable("late", 1, kv.TableOptions{}, space.self))
	space.mu.RUnlock()
	require.Len(t, (<-aside).tables, 1)
	require.Empty(t, space.tables)
}

func TestReplayedWritesAreNotInMemoryTwice(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "carts", []kv.KV{{Key: "k", Value: []byte("v")}})
		return err
	})
	c := s.core()
	brought := weak.Make(c.shared.store.tables["carts"])
	c.boot.ready = false
	c.setAsideForReplay()
	s.run(time.Second)
	require.Equal(t, 1, s.shown("k"))
	runtime.GC()
	require.Nil(t, brought.Value())
	runtime.KeepAlive(c)
}
