package restoring

import "github.com/klauspost/compress/s2"

const (
	// valueDiskBytes is what a value takes on disk besides its bytes and its key.
	valueDiskBytes = 24
	// blockBytes is the size at which the store ends a block. A larger value has one of its own.
	blockBytes = 4 << 10
	// bestCompression is the limit of Snappy, which the store uses. S2, which estimates it, has none.
	bestCompression = 21
)

// DiskEstimate adds up about what keys take on disk. It compresses them in blocks, as the store does,
// because text often shrinks to a third, and media not at all. The zero value is empty.
type DiskEstimate struct {
	done  int64
	block []byte
}

// Add adds a key and its value. Further values of the same key are added with the empty key.
func (e *DiskEstimate) Add(key string, value []byte) {
	e.block = append(e.block, key...)
	if e.done += valueDiskBytes; len(value) >= blockBytes {
		e.done += compressedSize(value)
	} else {
		e.block = append(e.block, value...)
	}
	if len(e.block) >= blockBytes {
		e.done, e.block = e.Bytes(), e.block[:0]
	}
}

// Bytes returns the sum so far.
func (e *DiskEstimate) Bytes() int64 { return e.done + compressedSize(e.block) }

func compressedSize(b []byte) int64 {
	if n := s2.EstimateBlockSize(b); n >= 0 && len(b) > 0 {
		return int64(max(n, len(b)/bestCompression))
	}
	return int64(len(b))
}
