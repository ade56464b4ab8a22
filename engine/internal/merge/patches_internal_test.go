package merge

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

const documentKey = "document"

// documentInSplit is a large value that is edited while a member is absent, so that its whole history stays.
type documentInSplit struct {
	store    Store
	random   *rand.Rand
	versions []Version // the current ones
	written  map[clock.Dot][]byte
}

func newDocumentInSplit(size int) *documentInSplit {
	d := &documentInSplit{random: rand.New(rand.NewPCG(1, 2)), written: map[clock.Dot][]byte{}}
	d.store.SetView(View{ID: 1})
	d.write(d.randomValue(size), Record{Base: Value{Kind: Absent}}, nil)
	return d
}

func (d *documentInSplit) randomValue(size int) []byte {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte(d.random.Uint32())
	}
	return value
}

// edit changes a few bytes of a version. The versions in kept remain as siblings.
func (d *documentInSplit) edit(parent Version, kept ...Version) {
	value := bytes.Clone(parent.Value.Bytes)
	for range 8 {
		value[d.random.IntN(len(value))]++
	}
	d.replace(parent, value, kept...)
}

func (d *documentInSplit) replace(parent Version, value []byte, kept ...Version) {
	d.write(value, Record{Base: parent.Value, BaseIsParent: true, Parents: []clock.Dot{parent.Dot}, Past: Vector{parent.Dot}}, kept)
}

func (d *documentInSplit) write(value []byte, r Record, kept []Version) {
	n := uint64(len(d.written) + 1)
	r.Version = Version{Dot: clock.Dot{Counter: n}, Stamp: clock.Timestamp(n), Value: Value{Bytes: value}}
	d.written[r.Dot], d.versions = value, append(kept, r.Version)
	d.store.Receive(documentKey, []Record{r}, nil, d.versions)
	d.store.Rebase(1, func(string) []Version { return d.versions })
}

// patches returns the address of each record's patch.
func (d *documentInSplit) patches() map[clock.Dot]*byte {
	out := map[clock.Dot]*byte{}
	for _, r := range d.store.histories[documentKey].records {
		if p := r.Value.patched; p != nil {
			out[r.Dot] = &p.patch[0]
		}
	}
	return out
}

func (d *documentInSplit) numPatchesSince(before map[clock.Dot]*byte) (n int) {
	for dot, p := range d.patches() {
		if p != before[dot] {
			n++
		}
	}
	return n
}

// Each patch takes time in proportion to the value. A node that made all of them again after each edit of a large
// document was too busy to send its heartbeats.
func TestRebaseMakesOnlyThePatchesThatAnEditHasChanged(t *testing.T) {
	const size = 64 << 10
	for name, c := range map[string]struct {
		edit       func(d *documentInSplit)
		maxPatches int
	}{
		"one client": {func(d *documentInSplit) { d.edit(d.versions[0]) }, 1},
		"two clients that do not read each other's edits": {func(d *documentInSplit) {
			d.edit(d.versions[0], d.versions[len(d.versions)-1])
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDocumentInSplit(size)
			for range maxRebased - 1 {
				before := d.patches()
				c.edit(d)
				require.LessOrEqual(t, d.numPatchesSince(before), c.maxPatches)
			}

			h := d.store.histories[documentKey]
			require.Len(t, h.records, maxRebased)
			require.Less(t, h.memory(), int64(size/2), "no old value stays whole")
			for _, r := range h.records {
				require.Equal(t, d.written[r.Dot], r.Value.whole().Bytes)
			}
		})
	}
}

// Clients that do not encode alike write values that have too little in common for a patch. It takes longest to find that out.
func TestRebaseTriesEachPairOfUnrelatedValuesOnce(t *testing.T) {
	const size = 64 << 10
	d := newDocumentInSplit(size)
	for range maxRebased - 1 {
		d.replace(d.versions[0], d.randomValue(size))
	}
	require.Empty(t, d.patches())

	// Only a further attempt would notice that all values are now equal.
	h := d.store.histories[documentKey]
	for _, r := range h.records {
		clear(r.Value.Bytes)
	}
	d.store.rebase(h, d.versions)
	require.Empty(t, d.patches())

	// A value that gets another successor is tried again.
	d.store.drop(h, func(r *Record) bool { return r.Dot.Counter == 2 })
	d.store.rebase(h, d.versions)
	require.Contains(t, d.patches(), clock.Dot{Counter: 1})
}

// A write that has nothing in common with its two parents arrives without its base, which a fetch brings later.
func TestRebaseTriesAgainOnceABaseHasArrived(t *testing.T) {
	const size = 64 << 10
	d := newDocumentInSplit(size)
	first := d.versions[0]
	d.edit(first, first)
	parents := []clock.Dot{first.Dot, d.versions[1].Dot}
	d.write(d.randomValue(size), Record{Base: Value{Kind: Missing}, Parents: parents}, nil)

	d.store.Receive(documentKey, []Record{{Version: d.versions[0], Base: first.Value, Parents: parents}}, d.versions, d.versions)
	h := d.store.histories[documentKey]
	d.store.rebase(h, d.versions)
	require.Less(t, h.memory(), int64(size*3/2), "only the base stays whole")
}

// Shrink also rebases long histories, and nothing counts the memory of the pairs.
func TestRebaseRemembersNoPairsOfALongHistory(t *testing.T) {
	const size = 1 << 10
	d := newDocumentInSplit(size)
	for range 2 * maxRebased {
		d.replace(d.versions[0], d.randomValue(size))
	}
	h := d.store.histories[documentKey]
	d.store.rebase(h, d.versions)
	require.Empty(t, h.compaction.unrelated)
}

func BenchmarkEditsOfALargeDocumentInASplit(b *testing.B) {
	for b.Loop() {
		d := newDocumentInSplit(1 << 20)
		for range maxRebased - 1 {
			d.edit(d.versions[0])
		}
	}
}
