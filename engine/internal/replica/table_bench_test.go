//go:build unix

package replica_test

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

const (
	// tickWrites is the number of writes between two collections.
	tickWrites = 4096
	keyBytes   = 16
)

// benchTable is a table as on a node: partitions that feed one change log.
type benchTable struct {
	parts [changes.Partitions]*replica.Replica
	now   clock.Timestamp
	value []byte
}

func newBenchTable(self byte, valueBytes int, o replica.Options) *benchTable {
	t, log := &benchTable{value: make([]byte, valueBytes)}, &changes.Log{}
	for i := range t.parts {
		t.parts[i] = replica.New(actor(self), o)
		t.parts[i].Listen(log.Listener(i))
	}
	return t
}

// numberedKeys packs keys into one string, so that they cost the garbage collector nothing.
type numberedKeys string

func keysUpTo(n int) numberedKeys {
	b := make([]byte, 0, n*keyBytes)
	for i := range n {
		b = fmt.Appendf(b, "user/%011d", i)
	}
	return numberedKeys(b)
}

func (k numberedKeys) at(i int) string { return string(k[i*keyBytes%len(k):][:keyBytes]) }

// set makes the i-th write.
func (t *benchTable) set(keys numberedKeys, i int, isLinear bool) {
	binary.BigEndian.PutUint64(t.value, uint64(i))
	if _, err := t.parts[i%len(t.parts)].Set(replica.Write{Key: keys.at(i), Value: t.value, Origin: true, Alone: isLinear}); err != nil {
		panic(err)
	}
}

// fill makes writes on a standalone node.
func (t *benchTable) fill(keys numberedKeys, from, to int) {
	for i := from; i < to; i++ {
		t.set(keys, i, true)
		if i%tickWrites == 0 {
			t.tick(nil)
		}
	}
	t.tick(nil)
}

func (t *benchTable) tick(known []clock.Actor) {
	t.now++
	for _, r := range t.parts {
		r.Collect(known)
		r.ForgetTrails(t.now, 0, 64<<20/changes.Partitions)
		r.CollectAged(known)
	}
}

// measure times b.N operations, also in CPU time, which includes the garbage collector and excludes
// other programs.
func measure(b *testing.B, work func()) {
	b.Helper()
	used := func() int64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return u.Utime.Nano() + u.Stime.Nano()
	}
	b.ReportAllocs()
	b.ResetTimer()
	before := used()
	work()
	b.StopTimer()
	b.ReportMetric(float64(used()-before)/float64(b.N), "cpu-ns/op")
}

func heapInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// BenchmarkTableFill puts new keys and reports the memory overhead per key.
func BenchmarkTableFill(b *testing.B) {
	for _, c := range []struct {
		value   int
		ordered bool
	}{{16, false}, {100, false}, {100, true}, {1024, false}} {
		b.Run(fmt.Sprintf("value=%d,ordered=%v", c.value, c.ordered), func(b *testing.B) {
			keys := keysUpTo(b.N)
			before, t := heapInUse(), newBenchTable(1, c.value, replica.Options{Ordered: c.ordered})
			measure(b, func() { t.fill(keys, 0, b.N) })
			b.ReportMetric(float64((heapInUse()-before)/b.N-keyBytes-c.value), "B/key")
			runtime.KeepAlive([]any{t, keys})
		})
	}
}

// BenchmarkTableOverwrite includes collecting the overwritten versions.
func BenchmarkTableOverwrite(b *testing.B) {
	for _, n := range []int{10_000, 400_000} {
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			keys, t := keysUpTo(n), newBenchTable(1, 100, replica.Options{})
			t.fill(keys, 0, min(n, b.N))
			measure(b, func() { t.fill(keys, n, n+b.N) })
		})
	}
}

// BenchmarkTableRead reads each of b.N keys once, in random order.
func BenchmarkTableRead(b *testing.B) {
	keys, t := keysUpTo(b.N), newBenchTable(1, 100, replica.Options{})
	t.fill(keys, 0, b.N)
	measure(b, func() {
		for i := range b.N {
			at := i * 7919 % b.N
			if _, ok := t.parts[at%len(t.parts)].Sole(keys.at(at)); !ok {
				b.Fatal("a key is missing")
			}
		}
	})
}

// BenchmarkTableReplicate measures the work of three nodes' replicas for one put, over 10,000 keys.
func BenchmarkTableReplicate(b *testing.B) {
	for _, each := range []int{1, 64} {
		b.Run(fmt.Sprintf("delta=%d", each), func(b *testing.B) {
			keys, known := keysUpTo(10_000), []clock.Actor{actor(1), actor(2), actor(3)}
			var nodes []*benchTable
			for self := range byte(3) {
				nodes = append(nodes, newBenchTable(1+self, 100, replica.Options{}))
			}
			var buf replica.Buffer
			var frame []byte
			send := func(part int) {
				from := nodes[0].parts[part]
				d, own := from.DrainTo(&buf, 1<<20)
				frame = d.AppendBinary(frame[:0])
				for _, to := range nodes[1:] {
					d, _ := replica.ParseDeltaTo(&buf, frame)
					if changed, err := to.parts[part].Receive(d); len(changed) != each {
						b.Fatal(changed, err)
					}
					from.WitnessDots(to.parts[part].Self(), own)
				}
			}
			measure(b, func() {
				for i := range b.N {
					if nodes[0].set(keys, i, false); nodes[0].parts[i%changes.Partitions].Pending() == each {
						send(i % changes.Partitions)
					}
					if i%tickWrites == 0 {
						nodes[0].tick(known)
						nodes[1].tick(nil)
						nodes[2].tick(nil)
					}
				}
			})
		})
	}
}

// BenchmarkTableTransfer measures the work of sender and receiver per key transferred to an empty
// node.
func BenchmarkTableTransfer(b *testing.B) {
	for _, isLogged := range []bool{true, false} {
		b.Run(fmt.Sprintf("logged=%v", isLogged), func(b *testing.B) {
			keys, from, to := keysUpTo(b.N), newBenchTable(1, 100, replica.Options{}), newBenchTable(2, 100, replica.Options{})
			for i := range b.N {
				from.set(keys, i, false)
				from.parts[i%changes.Partitions].Discard()
			}
			if !isLogged {
				from.tick(nil)
			}
			measure(b, func() {
				for i, r := range from.parts {
					if x := begin(r, to.parts[i], false); x != nil {
						x.end(b, 256<<10)
					}
				}
			})
			require.Equal(b, from.parts[0].Sum(), to.parts[0].Sum())
		})
	}
}
