package engine

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestHelloConfirmsNoWriteThatComesWhileItIsCompared(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	carts, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	first, last := carts.parts[0], carts.parts[Partitions-1]
	member := &peer{actor: clock.ActorFrom([16]byte{2}), hello: hello{Tables: s.core().shared.digests()}}

	var step sync.WaitGroup
	last.mu.RLock()
	step.Go(func() { s.core().repair.compareDigests(member) })
	for last.mu.TryRLock() { // until the step waits for it
		last.mu.RUnlock()
		runtime.Gosched()
	}
	var done replica.Written
	first.update(func(r *replica.Replica) { done, err = r.Write(replica.Write{Key: "k", Value: []byte("v")}) })
	last.mu.RUnlock()
	step.Wait()

	require.NoError(t, err)
	require.False(t, first.knows(member.actor, done.Dot))
}

// countFrames counts the frames that effects send.
func countFrames(effects []Effect) map[frameKind]int {
	out := map[frameKind]int{}
	for _, e := range effects {
		if f, ok := e.(Transmit); ok {
			out[frameKind(f.Payload[1])]++
		}
	}
	return out
}

func TestMutationsAreAcknowledgedBeforeAllChunksAreServed(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := clock.ActorFrom([16]byte{2})
	arrived := func(kind frameKind, msg any) Input {
		return Arrived{From: peer.String(), Payload: s.core().shared.codec.frame(kind, msg)}
	}
	s.step(arrived(frameHello, (&hello{Cluster: "kvnode", Name: "b", Actor: peer, Partitions: Partitions, Level: LatestRelease}).frame()))
	var ins []Input
	for i := range Partitions {
		ins = append(ins, arrived(framePull, pullFrame{
			ID: catalogue.PartitionID{Table: "carts", Epoch: 1, Index: i}, Xfer: uint64(i), Step: 1, Full: true,
			Clock: clock.Clock{}.AppendBinary(nil), Question: replica.Question{}.AppendBinary(nil),
		}))
	}
	ins = append(ins, arrived(frameMutations, mutationsFrame{Sequence: 1}))
	sent := countFrames(s.core().Step(s.now, ins...))
	require.Equal(t, 1, sent[frameAck])
	require.Less(t, sent[frameChunk], Partitions)
	chunks := sent[frameChunk]
	for steps := 0; s.core().unfinished; steps++ {
		require.Less(t, steps, 100)
		chunks += countFrames(s.core().Step(s.now))[frameChunk]
	}
	require.Equal(t, Partitions, chunks, "all are answered in the end")
	require.Empty(t, s.core().repair.due)
}

func TestLateFirstPullDoesNotBeginATransferAgain(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := clock.ActorFrom([16]byte{2})
	arrived := func(kind frameKind, msg any) Input {
		return Arrived{From: peer.String(), Payload: s.core().shared.codec.frame(kind, msg)}
	}
	s.step(arrived(frameHello, (&hello{Cluster: "kvnode", Name: "b", Actor: peer, Ready: true, Partitions: Partitions, Level: LatestRelease}).frame()))
	isServed := func(xfer uint64) bool {
		s.step(arrived(framePull, pullFrame{
			ID: catalogue.PartitionID{Table: "carts", Epoch: 1}, Xfer: xfer, Step: 1, Full: true,
			Clock: clock.Clock{}.AppendBinary(nil), Question: replica.Question{}.AppendBinary(nil),
		}))
		return s.core().repair.serving[servedID{to: peer, id: xfer}] != nil
	}
	require.True(t, isServed(2))
	require.False(t, isServed(1), "a later transfer has replaced it")
	s.core().repair.dropTransfers(peer)
	require.False(t, isServed(2), "the peer may still have its first chunk")
	require.True(t, isServed(3))
}

func TestMutationsAreAcknowledgedBeforeAllChunksAreTaken(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := clock.ActorFrom([16]byte{2})
	arrived := func(kind frameKind, msg any) Input {
		return Arrived{From: peer.String(), Payload: s.core().shared.codec.frame(kind, msg)}
	}
	s.step(arrived(frameHello, (&hello{Cluster: "kvnode", Name: "b", Actor: peer, Partitions: Partitions, Level: LatestRelease}).frame()))
	done := (&replica.Answer{Stage: replica.StageDone}).AppendBinary(nil)
	var ins []Input
	for _, p := range s.core().shared.everyPartition()[1:] {
		s.core().repair.startTransfer(peer, p, false)
		ins = append(ins, arrived(frameChunk, chunkFrame{ID: p.id, Xfer: s.core().repair.incoming[p.id].id, Step: 1, Answer: done}))
	}
	ins = append(ins, arrived(frameMutations, mutationsFrame{Sequence: 1}))
	sent := countFrames(s.core().Step(s.now, append(ins, ins[0])...))
	require.Equal(t, 1, sent[frameAck])
	require.Len(t, s.core().repair.incoming, Partitions-1, "one was taken")
	for steps := 0; s.core().unfinished; steps++ {
		require.Less(t, steps, 100)
		s.core().Step(s.now)
	}
	require.Empty(t, s.core().repair.incoming)
}

func TestRepairUnderWayToAMemberIsBoundedInBytes(t *testing.T) {
	testsize.SkipUnderRace(t)
	const large = 1 << 20
	a := newSolo(t)
	a.create("carts")
	a.call(func(ctx context.Context, e *Engine) error {
		var kvs []kv.KV
		for i := range 3 * Partitions {
			kvs = append(kvs, kv.KV{Key: strconv.Itoa(i), Value: make([]byte, large)})
		}
		_, err := e.Put(ctx, "carts", kvs)
		return err
	})
	b := newSolo(t, func(cfg *Config) { cfg.Name, cfg.Actor, cfg.ExpectPeers = "b", peerActor(2), true })
	var toA, toB, bulk []Input // the link carries one chunk in a tick
	unconfirmed := func() bool { p := a.core().members.peers[peerActor(2)]; return p == nil || p.chunks.bytes > 0 }
	for ticks := 0; !b.core().boot.ready || unconfirmed(); ticks++ {
		require.Less(t, ticks, 100*Partitions)
		small, chunks := arrivals(a, a.step(toA...))
		toB, bulk = append(toB, small...), append(bulk, chunks...)
		if len(bulk) > 0 {
			toB, bulk = append(toB, bulk[0]), bulk[1:]
		}
		inFlight := 0
		for _, in := range bulk {
			inFlight += len(in.(Arrived).Payload)
		}
		require.Less(t, inFlight, windowBytes+2*large)
		toA, _ = arrivals(b, b.step(toB...))
		toB = nil
	}
	require.Equal(t, 3*Partitions, b.core().shared.info(b.core().shared.store.sortedTables()[0]).Keys)
	require.Empty(t, a.core().repair.finishing, "the last chunks are known to have arrived")
}

// arrivals are the frames among the effects of one node as another receives them, by lane.
func arrivals(from *solo, effects []Effect) (small, bulk []Input) {
	for _, e := range effects {
		f, ok := e.(Transmit)
		in := Arrived{From: from.core().shared.cfg.Actor.String(), Payload: f.Payload}
		switch {
		case !ok:
		case f.Lane == LaneBulk:
			bulk = append(bulk, in)
		default:
			small = append(small, in)
		}
	}
	return small, bulk
}

func TestNodeThatLeavesHandsOverThoughQuestionsAreLost(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "carts", kv.TableOptions{})
	f.run(time.Second)
	pulls := 0
	f.deliver = func(_, _ string, e Transmit) bool {
		kind := FrameName(e.Payload)
		if kind == "pull" {
			pulls++
		}
		return pulls > 2 || kind != "pull" && kind != "mutations"
	}
	f.put("b", "carts", "k", "v")
	outcome := kv.ErrNotReady
	f.nodes["b"].in = append(f.nodes["b"].in, resign{done: func(err error) { outcome = err }})
	f.run(2 * handOverTimeout)
	require.Greater(t, pulls, 2)
	require.NoError(t, outcome)
	require.Equal(t, "v", f.values("a", "carts", "k"))
}

// A route that is replaced loses a write, and its lanes recover one after the other.
func TestWriteIsConfirmedSoonAfterALossThatAlsoTookItsRepair(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.SyncInterval = time.Hour }
	f.start("a")
	f.start("b")
	f.run(3 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	f.run(time.Second)

	f.deliver = func(string, string, Transmit) bool { return false }
	acked := 0
	_, err := f.nodes["a"].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("lost")}})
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
	for range 20 { // others keep writing, so that no heartbeat finds the clocks equal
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

// The member has received the write by repair, as one that has just joined does, and has all later
// ones before it is probed.
func TestWriteIsConfirmedThoughTheClockMovesOnWhileItIsCompared(t *testing.T) {
	t.Parallel()
	s, peer, acked := newSolo(t, func(cfg *Config) { cfg.SuspectAfter = time.Hour }), peerActor(2), 0
	s.create("carts")
	s.step(s.hello("b", peer))
	put := func(value string, level kv.AckLevel, done func(int, error)) {
		_, err := s.d.Call(func(ctx context.Context, e *Engine) error {
			return e.Set(ctx, "carts", "k", []byte(value), kv.WithAck(level))
		}, done)
		require.NoError(t, err)
	}
	put("waits", kv.AckAll, func(n int, _ error) { acked = n })
	s.run(2 * overdueAfter)
	carts, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	p := carts.partition("k")
	hash, _ := p.digest()
	theirs := p.clock().AppendBinary(nil)
	put("later", kv.AckLocal, func(int, error) {})

	answer := clocksFrame{Table: "carts", Epoch: carts.epoch, Equal: []partitionEqual{{Index: p.id.Index, Hash: hash}}}
	require.Contains(t, sentKinds(s.d.Step(s.now, s.arrived(peer, frameClocks, answer))), frameProbe)
	require.Zero(t, acked)
	answer.Equal, answer.Clocks = nil, []partitionClock{{Index: p.id.Index, Clock: theirs}}
	require.NotContains(t, sentKinds(s.d.Step(s.now, s.arrived(peer, frameClocks, answer))), frameProbe)
	require.Equal(t, 2, acked)
}
