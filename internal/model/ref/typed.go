package ref

// A value with a media type is stored in a wrapper around what the table would otherwise store: the
// value itself or its reference. The wrapper has the form of a reference, with these contents:
//
//	marker   typedMarker
//	hash     the length of the type, the length of the padding, and 30 zero bytes
//	size     1 MiB for every 32 bytes of chunks
//	chunks   the wrapped bytes, the type, and zero bytes up to a multiple of 32
//
// So a client cannot forge a wrapper, and no value from before types is taken for one. Wrappers are
// written only once all members know them. Should an earlier release meet one anyway, it sees a
// reference with an unknown marker: it hides it, refuses to read it, and keeps every chunk that it
// lists. Those include the value's, because the head of a reference is a multiple of 32 bytes too.

import (
	"crypto/sha256"
	"slices"
)

// typedMarker has the length of a Marker, and cannot be told from a random one by earlier releases.
const typedMarker = "content-type\x00\x00\x00\x01"

// WithType returns what a table stores for an inline value or a reference with a media type, which has
// at most 255 bytes. It returns its argument if the type is empty.
func WithType(stored []byte, mediaType string) []byte {
	if mediaType == "" {
		return stored
	}
	padding := -(len(stored) + len(mediaType)) & (sha256.Size - 1)
	wrapper := Reference{
		Marker: Marker([]byte(typedMarker)), Hash: Hash{byte(len(mediaType)), byte(padding)},
		Chunks: slices.Concat(stored, []byte(mediaType), make([]byte, padding)),
	}
	wrapper.Size = int64(wrapper.NumChunks()) * ChunkBytes
	return wrapper.Encode()
}

// CutType is the inverse of WithType. The result shares the bytes of its argument.
func CutType(stored []byte) (untyped []byte, mediaType string) {
	wrapper, ok := parse(stored)
	typeEnd := len(wrapper.Chunks) - int(wrapper.Hash[1])
	typeAt := typeEnd - int(wrapper.Hash[0])
	if !ok || string(wrapper.Marker[:]) != typedMarker || typeAt < 0 {
		return stored, ""
	}
	return wrapper.Chunks[:typeAt:typeAt], string(wrapper.Chunks[typeAt:typeEnd])
}
