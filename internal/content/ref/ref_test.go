package ref_test

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/content/ref"
)

func sample() ref.Reference {
	first, second := ref.Hash{3}, ref.Hash{4}
	return ref.Reference{Marker: ref.Marker{1}, Hash: ref.Hash{2}, Size: ref.ChunkBytes + 5, Chunks: append(first[:], second[:]...)}
}

func TestTheFormatOfAReferenceNeverChanges(t *testing.T) {
	padded := func(first string, size int) string { return first + strings.Repeat("00", size-1) }
	want := "ff6b767265660001" + padded("01", 16) + padded("02", 32) + "0000000000100005" + padded("03", 32) + padded("04", 32)
	require.Equal(t, want, hex.EncodeToString(sample().Encode()))
	require.Equal(t, ref.Chunk{Hash: ref.Hash{4}, Size: 5, Slot: 4}, sample().Chunk(1))
}

func TestContentHashIsSeppens(t *testing.T) {
	require.Regexp(t, "^6d5b4c76.*a8d2f51e$", ref.ContentHash([]byte("snowflake"), []byte("same")).String())
}

func FuzzParse(f *testing.F) {
	f.Add(sample().Encode())
	f.Add(sample().Encode()[:96])
	f.Fuzz(func(t *testing.T, stored []byte) {
		if r, ok := ref.Parse(stored); ok {
			require.False(t, ref.IsInline(stored), "a client could store this reference")
			require.Equal(t, stored, r.Encode())
			require.Positive(t, r.Chunk(r.NumChunks()-1).Size)
		}
	})
}
