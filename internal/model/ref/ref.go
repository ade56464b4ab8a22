// Package ref defines references, which a content table stores in place of its larger values.
//
// A value is cut into chunks of 1 MiB, of which only the last may be shorter. Its reference is:
//
//	 8 bytes   the prefix "\xffkvref\x00\x01", whose last byte is the version of this format
//	16 bytes   a marker
//	32 bytes   the content hash of the whole value
//	 8 bytes   the size of the value, big-endian
//	32 bytes   the SHA-256 of a chunk, for each chunk in order
//
// A client must not be able to forge a reference, because it could then read the chunks of other
// tables. So a client's value that starts with the prefix is always chunked, however short it is.
// That leaves the values of an ordinary table that merges with a content table after a network
// split. Against those, the marker is a random secret of the cluster: a node hides everything that
// has the form of a reference, but follows a reference only if it knows the marker.
//
// typed.go describes how a value is stored with its media type.
package ref

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
)

const (
	// ChunkBytes is the size of every chunk of a value but the last.
	ChunkBytes = 1 << 20
	// MaxInlineBytes is the size up to which a value is stored in the table itself.
	MaxInlineBytes = 128

	prefix   = "\xffkvref\x00\x01"
	markerAt = len(prefix)
	hashAt   = markerAt + len(Marker{})
	sizeAt   = hashAt + sha256.Size
	chunksAt = sizeAt + 8
)

// Marker proves that a reference was written by a member of the cluster.
type Marker [16]byte

// Hash is the SHA-256 of a chunk, or the content hash of a value.
type Hash [sha256.Size]byte

// Sum returns the hash of a chunk.
func Sum(data []byte) Hash { return sha256.Sum256(data) }

// NewHasher returns what computes content hashes: HMAC-SHA-256, or SHA-256 if key is empty.
func NewHasher(key []byte) hash.Hash {
	if len(key) == 0 {
		return sha256.New()
	}
	return hmac.New(sha256.New, key)
}

// ContentHash returns the content hash of a value.
func ContentHash(key, value []byte) Hash {
	h := NewHasher(key)
	_, _ = h.Write(value) // a hash never fails
	return Hash(h.Sum(nil))
}

// ParseHash parses 64 hexadecimal digits in either case.
func ParseHash(text string) (Hash, bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != sha256.Size {
		return Hash{}, false
	}
	return Hash(b), true
}

// String returns the hash in lower-case hexadecimal.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// Compare orders hashes by their bytes.
func (h Hash) Compare(other Hash) int { return bytes.Compare(h[:], other[:]) }

// Chunk identifies a chunk, and the slot that decides where it is stored.
type Chunk struct {
	Hash Hash
	Size int32
	Slot byte
}

// Reference describes a chunked value.
type Reference struct {
	Marker Marker
	Hash   Hash
	Size   int64
	// Chunks is the concatenation of the chunks' hashes.
	Chunks []byte
}

// IsInline reports whether a client's value is stored in the table itself.
func IsInline(value []byte) bool {
	return len(value) <= MaxInlineBytes && !bytes.HasPrefix(value, []byte(prefix))
}

// Parse decodes a stored value with or without a type, or returns false if the value is inline. The
// result shares its bytes.
func Parse(stored []byte) (Reference, bool) {
	untyped, _ := CutType(stored)
	return parse(untyped)
}

func parse(stored []byte) (Reference, bool) {
	if len(stored) < chunksAt || string(stored[:markerAt]) != prefix {
		return Reference{}, false
	}
	r := Reference{
		Marker: Marker(stored[markerAt:]), Hash: Hash(stored[hashAt:]),
		Size: int64(binary.BigEndian.Uint64(stored[sizeAt:])), Chunks: stored[chunksAt:],
	}
	return r, r.IsValid()
}

// Is reports whether a stored value has the form of a reference, as every value with a type has. Clients
// must not see such bytes.
func Is(stored []byte) bool {
	_, ok := parse(stored)
	return ok
}

// IsValid reports whether the reference has as many chunks as its size requires.
func (r Reference) IsValid() bool {
	return r.Size > 0 && int64(len(r.Chunks)) == ((r.Size-1)/ChunkBytes+1)*sha256.Size
}

// Encode returns the value that the table stores.
func (r Reference) Encode() []byte {
	b := append(make([]byte, 0, chunksAt+len(r.Chunks)), prefix...)
	b = append(append(b, r.Marker[:]...), r.Hash[:]...)
	return append(binary.BigEndian.AppendUint64(b, uint64(r.Size)), r.Chunks...)
}

// NumChunks returns the number of chunks.
func (r Reference) NumChunks() int { return len(r.Chunks) / sha256.Size }

// Chunk returns the chunk with an index. Its slot is the first byte of its hash or, if it is the
// only one, of the content hash, which is where seppen stores such a value.
func (r Reference) Chunk(i int) Chunk {
	c := Chunk{Hash: Hash(r.Chunks[i*sha256.Size:]), Size: int32(min(r.Size-int64(i)*ChunkBytes, ChunkBytes))}
	c.Slot = c.Hash[0]
	if r.NumChunks() == 1 {
		c.Slot = r.Hash[0]
	}
	return c
}
