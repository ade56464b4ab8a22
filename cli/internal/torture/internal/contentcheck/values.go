// Package contentcheck generates the values of a content table, and checks the bytes that clients
// download and the chunk files that nodes keep. Package ledger checks which versions a key has.
//
// A value is up to two chunks from a small shared pool, followed by a unique tail. So its content
// hash identifies its write, while the shared chunks keep losing their last reference and gaining a
// new one, which races with garbage collection.
//
// The checks compute the expected chunks themselves and read the data directories directly. They
// rely neither on the code of content tables nor on what a node reports about its store.
package contentcheck

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
)

// ErrWrongBytes means that a download returned bytes that were not written to its key.
var ErrWrongBytes = errors.New("wrong bytes")

const (
	chunkBytes      = 1 << 20
	maxInlineBytes  = 128
	numSharedChunks = 12
)

// Values remembers how to generate every value of a run. It is safe for concurrent use.
type Values struct {
	mu     sync.Mutex // guards what follows
	byKey  map[string][]value
	chunks map[string][]string // the hashes of a value's chunks, by its content hash
}

// value is a size, and the seed of each chunk's bytes.
type value struct {
	size  int
	seeds []uint64
}

// NewValues returns an empty set of values.
func NewValues() *Values {
	return &Values{byKey: map[string][]value{}, chunks: map[string][]string{}}
}

// Generate returns a new value for a key, and its content hash.
func (vs *Values) Generate(r *rand.Rand, key string) (data []byte, hash string) {
	sizes := []int{
		16, maxInlineBytes, maxInlineBytes + 1, 200, 1000, 4096, 16 << 10, 100_000,
		chunkBytes, chunkBytes + 16, chunkBytes + 5000, 2*chunkBytes + 300,
	}
	v := value{size: sizes[r.IntN(len(sizes))]}
	for range (v.size - 1) / chunkBytes {
		v.seeds = append(v.seeds, r.Uint64N(numSharedChunks))
	}
	v.seeds = append(v.seeds, r.Uint64())
	return vs.add(key, v)
}

func (vs *Values) add(key string, v value) (data []byte, hash string) {
	data = v.bytes()
	hash = hashOf(data)
	var chunks []string
	if v.size > maxInlineBytes {
		for chunk := range slices.Chunk(data, chunkBytes) {
			chunks = append(chunks, hashOf(chunk))
		}
	}
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.byKey[key], vs.chunks[hash] = append(vs.byKey[key], v), chunks
	return data, hash
}

// CheckDownload reads a value to its end, after skipping a fraction of it, and returns the hash of
// what it read. The error is ErrWrongBytes, even if the download broke off later, or the reader's.
func (vs *Values) CheckDownload(key string, from io.ReadSeeker, skip float64) (hash string, err error) {
	size, err := from.Seek(0, io.SeekEnd)
	if err != nil {
		return "", err
	}
	offset, err := from.Seek(int64(skip*float64(size)), io.SeekStart)
	if err != nil {
		return "", err
	}
	data, err := io.ReadAll(from)
	if err == nil && offset+int64(len(data)) != size {
		return "", fmt.Errorf("%w: %s has %d bytes, but %d were read from offset %d", ErrWrongBytes, key, size, len(data), offset)
	}
	for _, v := range slices.Backward(vs.writtenTo(key)) {
		if int64(v.size) == size && bytes.HasPrefix(v.bytes()[offset:], data) {
			return hashOf(data), err
		}
	}
	return "", fmt.Errorf("%w: no value of %s has %d bytes and matches the %d read from offset %d", ErrWrongBytes, key, size, len(data), offset)
}

func (vs *Values) writtenTo(key string) []value {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.byKey[key]
}

// Chunks returns the distinct chunks of the values with these content hashes.
func (vs *Values) Chunks(hashes []string) (chunks []string) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for _, hash := range hashes {
		chunks = append(chunks, vs.chunks[hash]...)
	}
	slices.Sort(chunks)
	return slices.Compact(chunks)
}

func (v value) bytes() []byte {
	data := make([]byte, v.size)
	for i, number := range v.seeds {
		var seed [32]byte
		binary.BigEndian.PutUint64(seed[:], number)
		_, _ = rand.NewChaCha8(seed).Read(data[i*chunkBytes : min((i+1)*chunkBytes, v.size)]) // it never fails
	}
	return data
}

func hashOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
