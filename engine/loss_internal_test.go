package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A route that is replaced loses a write, and its lanes come back one after the other.
func TestWriteIsConfirmedSoonAfterALossThatAlsoTookItsRepair(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.SyncInterval = time.Hour }
	f.start("a")
	f.start("b")
	f.run(3 * time.Second)
	f.create("a", "t", TableOptions{})
	f.run(time.Second)

	f.deliver = func(string, string, Transmit) bool { return false }
	acked := 0
	_, err := f.nodes["a"].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []KV{{Key: "k", Value: []byte("lost")}})
		return err
	}, func(n int, _ error) { acked = n })
	require.NoError(t, err)
	f.run(TickInterval)
	f.deliver = func(_, _ string, e Transmit) bool { return e.Lane == LaneFast }
	f.run(time.Second)
	require.NotEmpty(t, f.core("b").repair.incoming, "b waits for a chunk that is lost")

	f.deliver = nil
	for _, n := range f.nodes {
		n.in = append(n.in, Lost{})
	}
	for range 20 { // others write on, so that no heartbeat finds the clocks equal
		f.put("a", "t", "other", "a")
		f.put("b", "t", "another", "b")
		f.run(TickInterval / 2)
	}
	require.Equal(t, "lost", f.values("b", "t", "k"))
	require.Equal(t, 2, acked)
}

func TestEndlessLossesStopRestartingTransfers(t *testing.T) {
	t.Parallel()
	var l losses
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for passed := time.Duration(0); passed < time.Minute; passed += time.Second {
		require.Equal(t, passed < lossBurstGap, l.note(began.Add(passed)), passed)
	}
	require.True(t, l.note(began.Add(time.Minute+lossBurstGap)))
}

// The member has taken the write by a repair, as one does that has just joined, and has all later ones before it is asked.
func TestWriteIsConfirmedThoughTheClockMovesOnWhileItIsCompared(t *testing.T) {
	t.Parallel()
	s, peer, acked := newSolo(t, func(cfg *Config) { cfg.SuspectAfter = time.Hour }), peerActor(2), 0
	s.create("carts")
	s.step(s.hello("b", peer))
	put := func(value string, level AckLevel, done func(int, error)) {
		_, err := s.d.Call(func(ctx context.Context, e *Engine) error {
			return e.Set(ctx, "carts", "k", []byte(value), WithAck(level))
		}, done)
		require.NoError(t, err)
	}
	put("waits", AckAll, func(n int, _ error) { acked = n })
	s.run(2 * overdueAfter)
	carts, err := s.core().store.table("carts")
	require.NoError(t, err)
	p := carts.partition("k")
	hash, _ := p.digest()
	theirs := p.clock().AppendBinary(nil)
	put("later", AckLocal, func(int, error) {})

	answer := clocksFrame{Table: "carts", Epoch: carts.epoch, Equal: []partitionEqual{{Index: p.id.Index, Hash: hash}}}
	require.Contains(t, sentKinds(s.d.Step(s.now, s.arrived(peer, frameClocks, answer))), frameProbe)
	require.Zero(t, acked)
	answer.Equal, answer.Clocks = nil, []partitionClock{{Index: p.id.Index, Clock: theirs}}
	require.NotContains(t, sentKinds(s.d.Step(s.now, s.arrived(peer, frameClocks, answer))), frameProbe)
	require.Equal(t, 2, acked)
}
