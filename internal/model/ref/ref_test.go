package ref_test

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/ref"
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

func TestTheFormatOfAValueWithATypeNeverChanges(t *testing.T) {
	want := "\xffkvref\x00\x01content-type\x00\x00\x00\x01" + "\x0a\x14" + strings.Repeat("\x00", 30) + "\x00\x00\x00\x00\x00\x10\x00\x00" +
		"hitext/plain" + strings.Repeat("\x00", 20)
	require.Equal(t, want, string(ref.WithType([]byte("hi"), "text/plain")))
}

func TestATypeComesOffAnyValue(t *testing.T) {
	for _, value := range [][]byte{{}, []byte("inline"), sample().Encode()} {
		for size := 1; size <= 255; size++ {
			stored := ref.WithType(value, strings.Repeat("t", size))
			untyped, mediaType := ref.CutType(stored)
			require.Equal(t, value, untyped)
			require.Len(t, mediaType, size)
			require.True(t, ref.Is(stored), "it would not be hidden")
			_, isChunked := ref.Parse(stored)
			require.Equal(t, ref.Is(value), isChunked)
		}
	}
}

func TestAReleaseWithoutTypesSeesTheChunksOfAValueWithOne(t *testing.T) {
	stored := ref.WithType(sample().Encode(), "image/png")
	stored[8]++ // a marker that means nothing, as the wrapper's does to such a release
	r, ok := ref.Parse(stored)
	require.True(t, ok)
	require.Equal(t, []ref.Hash{{3}, {4}}, []ref.Hash{r.Chunk(2).Hash, r.Chunk(3).Hash})
}

func TestContentHashIsSeppens(t *testing.T) {
	require.Regexp(t, "^6d5b4c76.*a8d2f51e$", ref.ContentHash([]byte("snowflake"), []byte("same")).String())
}

func FuzzParse(f *testing.F) {
	f.Add(sample().Encode())
	f.Add(sample().Encode()[:96])
	f.Add(ref.WithType(sample().Encode(), "image/png"))
	f.Fuzz(func(t *testing.T, stored []byte) {
		if r, ok := ref.Parse(stored); ok {
			require.False(t, ref.IsInline(stored), "a client could store this reference")
			untyped, _ := ref.CutType(stored)
			require.Equal(t, untyped, r.Encode())
			require.Positive(t, r.Chunk(r.NumChunks()-1).Size)
		}
	})
}
