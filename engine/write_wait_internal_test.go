package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

func TestWriterThatWaitsWhenItsNodeStopsIsToldThatItsWriteIsApplied(t *testing.T) {
	s := newSolo(t)
	var outcome error
	s.step(await{&waiter{level: kv.AckOne, timeout: time.Minute, dots: []waitDot{{p: s.core().shared.store.catalogue}}, done: func(_ int, err error) { outcome = err }}})
	_, _, err := s.d.Close(s.now)
	require.NoError(t, err)
	require.ErrorIs(t, outcome, kv.ErrClosed)
	require.ErrorIs(t, outcome, kv.ErrNotAcknowledged)
}

func TestWriteThatIsAcknowledgedLocallyWaitsForNoOtherPartition(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	parts := s.core().shared.store.tables["carts"].parts
	key := "k"
	for s.core().shared.store.tables["carts"].partition(key) == parts[0] {
		key += "k"
	}
	parts[0].mu.Lock()
	defer parts[0].mu.Unlock()
	done := make(chan error, 1)
	go func() {
		_, err := s.d.engine.Put(t.Context(), "carts", []kv.KV{{Key: key}}, kv.WithAck(kv.AckLocal))
		done <- err
	}()
	select {
	case err := <-done:
		require.NoError(t, err)
	case <-time.After(5 * time.Second):
		require.Fail(t, "it waits")
	}
}

func TestWriterThatAsksLateIsToldWhoHasItsWriteInMemory(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk, Sync: kv.SyncNever})
	c := f.core("a")
	table, err := c.shared.store.table("t")
	require.NoError(t, err)
	p, d := table.parts[0], clock.Dot{Actor: c.shared.cfg.Actor, Counter: 1}
	c.ackTracker.noteApplied(f.core("b").shared.cfg.Actor, p, []clock.Dot{d})
	c.ackTracker.checkWaiters([]*partition{p})
	acked := 0
	c.ackTracker.await(&waiter{
		level: kv.AckAll, onDisk: true, lazySync: true, timeout: time.Minute, dots: []waitDot{{p: p, dot: d}}, done: func(n int, _ error) { acked = n },
	})
	require.Equal(t, 2, acked)
	f.run(time.Second)
	require.Empty(t, c.ackTracker.applied, "nobody asks any more")
}
