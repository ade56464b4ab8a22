package engine

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// kinds counts the frames that effects send.
func kinds(effects []Effect) map[frameKind]int {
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
		return Arrived{From: peer.String(), Payload: s.core().codec.frame(kind, msg)}
	}
	s.step(arrived(frameHello, helloFrame{Cluster: "kvnode", Name: "b", Actor: peer, Partitions: Partitions, Tables: withRelease(nil, LatestRelease, time.Time{})}))
	var ins []Input
	for i := range Partitions {
		ins = append(ins, arrived(framePull, pullFrame{
			ID: catalogue.PartitionID{Table: "carts", Epoch: 1, Index: i}, Xfer: uint64(i), Step: 1, Full: true,
			Clock: clock.Clock{}.AppendBinary(nil), Question: replica.Question{}.AppendBinary(nil),
		}))
	}
	ins = append(ins, arrived(frameMutations, mutationsFrame{Sequence: 1}))
	sent := kinds(s.core().Step(s.now, ins...))
	require.Equal(t, 1, sent[frameAck])
	require.Less(t, sent[frameChunk], Partitions)
	chunks := sent[frameChunk]
	for steps := 0; s.core().unfinished; steps++ {
		require.Less(t, steps, 100)
		chunks += kinds(s.core().Step(s.now))[frameChunk]
	}
	require.Equal(t, Partitions, chunks, "all are answered in the end")
	require.Empty(t, s.core().repair.due)
}

func TestMutationsAreAcknowledgedBeforeAllChunksAreTaken(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	peer := clock.ActorFrom([16]byte{2})
	arrived := func(kind frameKind, msg any) Input {
		return Arrived{From: peer.String(), Payload: s.core().codec.frame(kind, msg)}
	}
	s.step(arrived(frameHello, helloFrame{Cluster: "kvnode", Name: "b", Actor: peer, Partitions: Partitions, Tables: withRelease(nil, LatestRelease, time.Time{})}))
	done := (&replica.Answer{Stage: replica.StageDone}).AppendBinary(nil)
	var ins []Input
	for _, p := range s.core().everyPartition()[1:] {
		s.core().repair.startTransfer(peer, p, false)
		ins = append(ins, arrived(frameChunk, chunkFrame{ID: p.id, Xfer: s.core().repair.incoming[p.id].id, Step: 1, Answer: done}))
	}
	ins = append(ins, arrived(frameMutations, mutationsFrame{Sequence: 1}))
	sent := kinds(s.core().Step(s.now, append(ins, ins[0])...))
	require.Equal(t, 1, sent[frameAck])
	require.Len(t, s.core().repair.incoming, Partitions-1, "one was taken")
	for steps := 0; s.core().unfinished; steps++ {
		require.Less(t, steps, 100)
		s.core().Step(s.now)
	}
	require.Empty(t, s.core().repair.incoming)
}

func TestRepairUnderWayToAMemberIsBoundedInBytes(t *testing.T) {
	const large = 1 << 20
	a := newSolo(t)
	a.create("carts")
	a.call(func(ctx context.Context, e *Engine) error {
		var kvs []KV
		for i := range 3 * Partitions {
			kvs = append(kvs, KV{Key: strconv.Itoa(i), Value: make([]byte, large)})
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
	require.Equal(t, 3*Partitions, b.core().info(b.core().store.sortedTables()[0]).Keys)
	require.Empty(t, a.core().repair.finishing, "the last chunks are known to have arrived")
}

// arrivals are the frames among the effects of one node as another receives them, by lane.
func arrivals(from *solo, effects []Effect) (small, bulk []Input) {
	for _, e := range effects {
		f, ok := e.(Transmit)
		in := Arrived{From: from.core().cfg.Actor.String(), Payload: f.Payload}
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
	f.create("a", "carts", TableOptions{})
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
	outcome := ErrNotReady
	f.nodes["b"].in = append(f.nodes["b"].in, resign{done: func(err error) { outcome = err }})
	f.run(2 * handOverTimeout)
	require.Greater(t, pulls, 2)
	require.NoError(t, outcome)
	require.Equal(t, "v", f.values("a", "carts", "k"))
}
