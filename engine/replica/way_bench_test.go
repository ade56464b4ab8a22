package replica_test

import (
	"fmt"
	"testing"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// BenchmarkMergeOfLateWriters resolves a conflict on a busy key that has received many late writes
// with contexts from minutes ago.
func BenchmarkMergeOfLateWriters(b *testing.B) {
	for _, writes := range []int{1024, 4096} {
		b.Run(fmt.Sprint("writes=", writes), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				r, now := lateWriteToBusyKey(b, writes)
				b.StartTimer()
				if _, err := r.Write(replica.Write{Key: "k", Value: []byte("merged"), Now: now, Origin: true}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkLateWriters makes a given number of late writes to a busy key, with contexts from
// minutes ago.
func BenchmarkLateWriters(b *testing.B) {
	for _, writes := range []int{1024, 4096} {
		b.Run(fmt.Sprint("writes=", writes), func(b *testing.B) {
			for b.Loop() {
				lateWriteToBusyKey(b, writes)
			}
		})
	}
}

func lateWriteToBusyKey(b *testing.B, writes int) (*replica.Replica, clock.Timestamp) {
	b.Helper()
	const late = 250
	r, now := open(1), clock.Timestamp(1<<40)
	var read []replica.Precondition
	put := func(seen replica.Precondition) replica.Written {
		now += 1 << 16
		w, err := r.Write(replica.Write{Key: "k", Value: fmt.Append(nil, now), Now: now, Origin: true, Context: seen.Context, Read: seen.Standing})
		if err != nil {
			b.Fatal(err)
		}
		r.Drain(1 << 20)
		r.Collect([]clock.Actor{})
		return w
	}
	for i := range writes {
		if put(replica.Precondition{}); i >= writes-2*late && i%2 == 0 {
			read = append(read, readAt(r))
		}
	}
	for _, seen := range read {
		put(seen)
	}
	return r, now + 1<<16
}
