package quota

// An upload that fails leaves its chunks in the store until the next collection, and they count for its prefix. A
// device repeats the upload, perhaps for hours on a bad link. The store keeps each chunk once, so it is charged once.

import (
	"hash/maphash"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// leftoverBytes is about the memory of a leftover. Their number is bounded because each is charged as at least 4 KiB.
const leftoverBytes = 64

// leftover is a chunk of a failed upload.
type leftover struct {
	bytes int64
	// time is that of the last attempt, which has stored the chunk again.
	time time.Time
}

// Upload notes the chunks of a value as it arrives. It belongs to one goroutine.
type Upload struct {
	ledger *Ledger
	hash   maphash.Hash
	// chunks has the sizes of the complete chunks, by the hash of the value up to their ends.
	chunks map[uint64]int64
	// partial is the number of bytes since the last complete chunk.
	partial int
}

// BeginUpload returns an empty Upload.
func (l *Ledger) BeginUpload() *Upload {
	u := &Upload{ledger: l, chunks: map[uint64]int64{}}
	u.hash.SetSeed(l.seed)
	return u
}

// Add notes the next bytes of the value. isEnd says that no more will follow.
func (u *Upload) Add(data []byte, isEnd bool) {
	for len(data) > 0 {
		n, _ := u.hash.Write(data[:min(len(data), ref.ChunkBytes-u.partial)]) // a hash never fails
		data = data[n:]
		u.partial += n
		if u.partial == ref.ChunkBytes {
			u.endChunk()
		}
	}
	if isEnd && u.partial > 0 {
		u.endChunk()
	}
}

func (u *Upload) endChunk() {
	u.chunks[u.hash.Sum64()] = ChunkBytes(int64(u.partial))
	u.partial = 0
}

// Fail charges the complete chunks to the prefixes of a key, until ReleaseGarbage.
func (u *Upload) Fail(key string, now time.Time) {
	if len(u.chunks) == 0 {
		return
	}
	l := u.ledger
	l.update(key, func(prefix string) {
		known := l.leftovers[prefix]
		if known == nil {
			known = map[uint64]leftover{}
			l.leftovers[strings.Clone(prefix)] = known
		}
		for sum, bytes := range u.chunks {
			if _, isCharged := known[sum]; !isCharged {
				l.addLocked(prefix, Size{Retained: bytes, Chunks: bytes})
				l.bytes += leftoverBytes
			}
			known[sum] = leftover{bytes, now}
		}
	})
}

func (l *Ledger) releaseLeftoversLocked(before time.Time) {
	for prefix, known := range l.leftovers {
		for sum, chunk := range known {
			if chunk.time.Before(before) {
				delete(known, sum)
				l.addLocked(prefix, Size{Retained: -chunk.bytes, Chunks: -chunk.bytes})
				l.bytes -= leftoverBytes
			}
		}
		if len(known) == 0 {
			delete(l.leftovers, prefix)
		}
	}
}
