package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// beforeAJoin returns the ready nodes a and c, with the table t. They repair only when they have a reason.
func beforeAJoin(t *testing.T) *testCluster {
	t.Helper()
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.SyncInterval = time.Hour }
	f.start("a")
	f.start("c")
	f.run(3 * time.Second)
	f.create("a", "t", kv.TableOptions{})
	f.run(time.Second)
	return f
}

// putAtAll writes at level all, and calls acked once that has succeeded.
func (f *testCluster) putAtAll(at, key, value string, acked func()) {
	f.t.Helper()
	_, err := f.nodes[at].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []kv.KV{{Key: key, Value: []byte(value)}}, kv.WithAck(kv.AckAll))
		return err
	}, func(_ int, err error) {
		if err == nil {
			acked()
		}
	})
	require.NoError(f.t, err)
}

func TestWritersDoNotWaitForANodeThatIsCopying(t *testing.T) {
	for name, size := range map[string]int{"small values": 1, "values that fill its window": windowBytes / 2} {
		t.Run(name, func(t *testing.T) {
			f := beforeAJoin(t)
			f.deliver = func(_, to string, e Transmit) bool { return to != "b" || isHeartbeat(e.Payload) }
			f.start("b")
			f.run(time.Second)
			require.Len(t, f.core("a").members.sorted, 2)
			for i := range 4 {
				isAcked := false
				f.putAtAll("a", fmt.Sprint("k", i), strings.Repeat("v", size), func() { isAcked = true })
				f.run(4 * TickInterval)
				require.True(t, isAcked, "write %d", i)
			}
		})
	}
}

// b misses all mutations of c, and its fence reaches c late or never. So c's writes continue to be
// acknowledged long after b has copied the data of its donor a.
func TestJoinerHasEveryWriteThatDidNotWaitForIt(t *testing.T) {
	for name, deafFor := range map[string]time.Duration{"the writer answers late": time.Second, "the writer never answers": time.Hour} {
		t.Run(name, func(t *testing.T) {
			f := beforeAJoin(t)
			began := f.now
			f.deliver = func(from, to string, e Transmit) bool {
				if from == "b" && to == "c" {
					return isHeartbeat(e.Payload) || f.now.Sub(began) > deafFor
				}
				return from != "c" || to != "b" || frameKind(e.Payload[1]) != frameMutations
			}
			f.start("b")
			var acked []string
			for i := 0; len(f.ready()) < 3; i++ {
				require.Less(t, f.now.Sub(began), 4*time.Second, "b is not ready")
				if key := fmt.Sprint("k", i); f.now.Sub(began) < 2*time.Second {
					f.putAtAll("c", key, "v", func() { acked = append(acked, key) })
				}
				f.run(TickInterval / 2)
			}
			require.Greater(t, len(acked), 30)
			isAlarm := func(e namedEvent) bool {
				return e.Kind == EventAlarm && strings.Contains(e.Err.Error(), "the latest writes of c")
			}
			require.Equal(t, deafFor == time.Hour, slices.ContainsFunc(f.events, isAlarm))
			for _, key := range acked {
				require.Equal(t, "v", f.values("b", "t", key), key)
			}
		})
	}
}

func TestWritersWaitForAJoinerBeforeTheyHearThatItIsReady(t *testing.T) {
	f := beforeAJoin(t)
	f.deliver = func(from, _ string, _ Transmit) bool { return from != "b" || !f.core("b").boot.ready }
	f.start("b")
	f.run(TickInterval * 16)
	require.Len(t, f.ready(), 3)
	f.putAtAll("a", "k", "v", func() { t.Error("acknowledged without b") })
	f.run(4 * TickInterval)
}

func TestJoinerIsReadySoonWhicheverPullOrChunkIsLost(t *testing.T) {
	for _, kind := range []frameKind{framePull, frameChunk} {
		for lost := range 3 { // those of the catalogue, and two of one partition
			f := beforeAJoin(t)
			for _, key := range f.keysOfFirstPartition(4) {
				f.put("a", "t", key, strings.Repeat("v", chunkBytes))
			}
			f.run(time.Second)
			seen := 0
			f.deliver = func(_, _ string, e Transmit) bool {
				if frameKind(e.Payload[1]) != kind {
					return true
				}
				if pull, err := decode[pullFrame](f.core("a").shared.codec, e.Payload[2:]); err == nil && pull.Step == noMoreSteps {
					return true // it asks for nothing
				}
				seen++
				return seen != lost+1
			}
			f.start("b")
			f.run(2 * time.Second)
			require.Greater(t, seen, lost+1)
			require.Len(t, f.ready(), 3, "frame %d of kind %d", lost, kind)
		}
	}
}

// The sender forgets a transfer while its first chunk is delayed, and then takes more writes. If it
// began the transfer again, the joiner would skip those before its cursor, and adopt a clock that has them.
func TestJoinerNeverContinuesATransferThatItsSenderBeganAgain(t *testing.T) {
	const donor = "c"
	for name, interrupt := range map[string]func(f *testCluster, firstPull Arrived){
		"the joiner repeats its pull to an earlier release": func(f *testCluster, _ Arrived) {
			clear(f.core(donor).repair.serving)
		},
		"the network repeats the pull": func(f *testCluster, firstPull Arrived) {
			f.core(donor).repair.dropTransfers(f.core("b").shared.cfg.Actor)
			f.nodes[donor].in = append(f.nodes[donor].in, firstPull)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := beforeAJoin(t)
			keys := f.keysOfFirstPartition(44)
			for _, key := range keys[:4] {
				f.put(donor, "t", key, strings.Repeat("v", chunkBytes))
			}
			f.run(10 * time.Second) // they leave the dot log, so the transfer walks the keys
			pulls, chunks := f.delayFirstPartition()
			f.start("b")
			for ticks := 0; len(*chunks) == 0; ticks++ {
				require.Less(t, ticks, 100)
				f.run(TickInterval / 2)
			}
			for _, key := range keys[4:] {
				f.put(donor, "t", key, "v")
			}
			f.run(TickInterval)
			interrupt(f, (*pulls)[0])
			f.run(2 * pullRetry)
			f.deliver = nil
			for _, chunk := range *chunks {
				f.nodes["b"].in = append(f.nodes["b"].in, chunk)
			}
			for ticks := 0; len(f.ready()) < 3; ticks++ {
				require.Less(t, ticks, 100)
				f.run(TickInterval / 2)
			}
			for _, key := range keys[4:] {
				require.Equal(t, "v", f.values("b", "t", key), key)
			}
		})
	}
}

func (f *testCluster) keysOfFirstPartition(n int) (keys []string) {
	f.t.Helper()
	table, err := f.core("a").shared.store.table("t")
	require.NoError(f.t, err)
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("k", i); table.partition(key) == table.parts[0] {
			keys = append(keys, key)
		}
	}
	return keys
}

// delayFirstPartition records b's pulls of the first partition of t, and holds back their chunks. It drops
// the mutations for b.
func (f *testCluster) delayFirstPartition() (pulls, chunks *[]Arrived) {
	pulls, chunks = new([]Arrived), new([]Arrived)
	f.deliver = func(from, to string, e Transmit) bool {
		kind, frame := frameKind(e.Payload[1]), Arrived{From: f.core(from).shared.cfg.Actor.String(), Payload: slices.Clone(e.Payload)}
		if pull, err := decode[pullFrame](f.core(from).shared.codec, e.Payload[2:]); err == nil && kind == framePull && pull.ID.Table == "t" && pull.ID.Index == 0 {
			*pulls = append(*pulls, frame)
		}
		if chunk, err := decode[chunkFrame](f.core(from).shared.codec, e.Payload[2:]); err == nil && kind == frameChunk && chunk.ID.Table == "t" && chunk.ID.Index == 0 {
			*chunks = append(*chunks, frame)
			return false
		}
		return to != "b" || kind != frameMutations
	}
	return pulls, chunks
}
