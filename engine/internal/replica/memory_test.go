package replica_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryIsCloseToTheHeap(t *testing.T) {
	testsize.SkipUnlessFull(t)
	self, absent := clock.ActorFrom([16]byte{1}), clock.ActorFrom([16]byte{2})
	ends, alone := replica.InstantOf(1<<40), replica.Write{Alone: true}
	author := &merge.Metadata{User: "0b0e7d3c-5a41-4b6f-9c1d-2f8a6e4b7c90"}
	for _, c := range []struct {
		name             string
		keys, valueBytes int
		options          replica.Options
		// writes are made to each key, and need only the fields that differ.
		writes     []replica.Write
		isThreeWay bool
	}{
		{name: "tiny values", keys: 30_000, valueBytes: 8, writes: []replica.Write{alone}},
		{name: "small values", keys: 20_000, valueBytes: 100, writes: []replica.Write{alone}},
		{name: "largest flat values", keys: 3000, valueBytes: 1500, writes: []replica.Write{alone}},
		{name: "medium values", keys: 1000, valueBytes: 5000, writes: []replica.Write{alone}},
		{name: "large values", keys: 40, valueBytes: 100_000, writes: []replica.Write{alone}},
		{name: "ordered", keys: 20_000, valueBytes: 8, options: replica.Options{Ordered: true}, writes: []replica.Write{alone}},
		{name: "expiring", keys: 20_000, valueBytes: 8, writes: []replica.Write{{Alone: true, Ends: ends}}},
		{name: "logged for an absent member", keys: 20_000, valueBytes: 8, writes: []replica.Write{{}}},
		{name: "overwritten", keys: 5000, valueBytes: 200, writes: []replica.Write{{}, {}, {}}},
		{name: "siblings", keys: 5000, valueBytes: 200, writes: []replica.Write{alone, {Alone: true, Context: clock.Context{}}}},
		{name: "tombstones", keys: 5000, valueBytes: 200, writes: []replica.Write{{}, {Delete: true, Visible: true}}},
		{name: "authors", keys: 20_000, valueBytes: 8, writes: []replica.Write{{Alone: true, Author: author}}},
		{name: "siblings with authors", keys: 5000, valueBytes: 200, writes: []replica.Write{{Alone: true, Author: author}, {Alone: true, Author: author, Context: clock.Context{}}}},
		{name: "edits with authors", keys: 3000, valueBytes: 500, writes: []replica.Write{{Author: author}, {Author: author}, {Author: author}}, isThreeWay: true},
		{name: "edits", keys: 3000, valueBytes: 500, writes: []replica.Write{{}, {}, {}}, isThreeWay: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			value := make([]byte, c.valueBytes)
			before := liveHeap()
			r := replica.New(self, c.options)
			r.SetThreeWay(c.isThreeWay)
			r.Collect([]clock.Actor{absent})
			for round, w := range c.writes {
				value[0] = byte(round)
				for i := range c.keys {
					w.Key, w.Value = fmt.Sprintf("user:%010d", i), value
					if w.Author != nil { // each write has its own
						w.Author = &merge.Metadata{User: strings.Clone(author.User)}
					}
					_, err := r.Set(w)
					require.NoError(t, err)
				}
				r.Discard()
			}
			for r.ForgetTrails(0, clock.MaxTimestamp, 0); r.TrailBytes() > 0; { // these share their values with ancestors
				r.ForgetTrails(0, clock.MaxTimestamp, 0)
			}
			heap, m := liveHeap()-before, r.Memory()
			ratio := float64(m.Data+m.Caches) / float64(heap)
			t.Logf("%d bytes for each key, estimated as %.2f times that", heap/int64(c.keys), ratio)
			require.InDelta(t, 1.1, ratio, 0.2)

			if c.isThreeWay || r.NumLone() > 0 {
				return // these need the other members to be freed
			}
			for i := range c.keys {
				_, err := r.Set(replica.Write{Key: fmt.Sprintf("user:%010d", i), Delete: true})
				require.NoError(t, err)
			}
			r.Discard()
			r.TrimLog(0)
			r.ForgetTrails(0, clock.MaxTimestamp, 0)
			require.Equal(t, replica.Memory{}, r.Memory())
			require.Less(t, liveHeap()-before, heap/10, "deletes free the memory")
			runtime.KeepAlive(r)
			runtime.KeepAlive(value)
		})
	}
}

func TestForgetDeletedFreesTheValuesAndKeepsTheTombstones(t *testing.T) {
	const keys, valueBytes = 1500, 1000
	r := replica.New(clock.ActorFrom([16]byte{1}), replica.Options{})
	for _, w := range []replica.Write{{Value: make([]byte, valueBytes)}, {Delete: true, Visible: true}} {
		for i := range keys {
			w.Key = fmt.Sprint("k", i)
			_, err := r.Set(w)
			require.NoError(t, err)
		}
	}
	sum := r.Sum()
	require.Greater(t, r.Memory().Data, int64(keys*valueBytes))

	require.True(t, r.ForgetDeleted())
	require.False(t, r.ForgetDeleted())
	require.Less(t, r.Memory().Data, int64(keys*replica.KeyBytes))
	require.Equal(t, keys, r.NumLone())
	require.Zero(t, r.NumPasts())
	require.Equal(t, sum, r.Sum())
}
