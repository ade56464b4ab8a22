package engine

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/record"
)

func usualFrames(n uint64) (mutationsFrame, ackFrame) {
	groups := []mutationGroup{
		{Delta: []byte("of the catalogue")},
		{ID: catalogue.PartitionID{Table: "carts", Epoch: n, Index: 3}, Delta: make([]byte, min(n, 1<<16))},
		{ID: catalogue.PartitionID{Table: "carts", Epoch: n, Index: 15}, Delta: []byte("delta")},
	}
	return mutationsFrame{Sequence: n, Retirements: ^n, Groups: groups}, ackFrame{Acks: []frameAcked{{Sequence: n}, {Sequence: ^n}}}
}

// readAlike reports whether the quick reader takes a body; then the codec has to read the same.
func readAlike[T any](t *testing.T, c record.Codec, read func([]byte) (T, bool), body []byte) bool {
	t.Helper()
	got, ok := read(body)
	if ok {
		want, err := record.Decode[T](c, body)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	return ok
}

func TestQuickFramesHaveTheBytesOfTheCodec(t *testing.T) {
	c := record.NewCodec()
	for _, n := range []uint64{0, 23, 24, 255, 256, 1<<16 - 1, 1 << 16, 1<<32 - 1, 1 << 32, math.MaxUint64} {
		mutations, acks := usualFrames(n)
		skipping := ackFrame{Acks: []frameAcked{{Sequence: n, Skipped: []int{0, 300}}}}
		for _, f := range []fastFrame{mutations, acks, skipping, mutationsFrame{}, ackFrame{}} {
			require.Equal(t, c.Encode(f), f.appendTo(nil))
		}
		require.True(t, readAlike(t, c, readMutations, c.Encode(mutations)))
		require.True(t, readAlike(t, c, readAcks, c.Encode(acks)))
	}
}

func TestQuickReadersTakeNothingThatTheCodecReadsOtherwise(t *testing.T) {
	c := record.NewCodec()
	mutations, acks := usualFrames(2)
	for _, body := range [][]byte{c.Encode(mutations), c.Encode(acks)} {
		for i := range body {
			require.False(t, readAlike(t, c, readMutations, body[:i]) || readAlike(t, c, readAcks, body[:i]))
			for damaged := slices.Clone(body); damaged[i] != body[i]-1; {
				damaged[i]++
				readAlike(t, c, readMutations, damaged)
				readAlike(t, c, readAcks, damaged)
			}
		}
	}
}
