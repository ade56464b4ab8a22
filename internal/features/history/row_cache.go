package history

import (
	"unsafe"

	"github.com/kvnode/kvnode/internal/base/lru"
)

// maxCachedBytes is enough for the summaries and snapshots of 20 documents of 100 kB, or 300 of 5 kB.
const maxCachedBytes = 2 << 20

// rowCache keeps the rows that the next edit of a key will read: its summary and its snapshot. The disk has no cache, so
// while people type, each key that they press would read and decompress a whole copy of their document.
//
// Invariant: a cached row equals that on disk. Any row may be missing. Its contents are guarded by Store.writeMu. The
// store gets a new cache whenever the disk changes other than by a batch.
type rowCache struct{ rows lru.Cache[string, []byte] }

func isReadByNextEdit(row string) bool {
	tag := row[1+len(TableID{})]
	return tag == summaryTag || tag == snapshotTag
}

// get returns nil for a row that is not cached. c may be nil.
func (c *rowCache) get(row []byte) []byte {
	if c == nil {
		return nil
	}
	value, _ := c.rows.Peek(unsafe.String(unsafe.SliceData(row), len(row))) // a conversion would allocate, and Peek keeps no key
	return value
}

// note follows a batch that has been written. One without edits, such as that of a sweep, only removes rows.
func (c *rowCache) note(b *batch) {
	for row, value := range b.read {
		c.set(row, value)
	}
	for row, value := range b.changed {
		if b.read == nil {
			value = nil
		}
		c.set(row, value)
	}
}

// set removes a row if the value is nil.
func (c *rowCache) set(row string, value []byte) {
	if !isReadByNextEdit(row) {
		return
	}
	size := recentBytes(row, value)
	if value == nil || size > maxCachedBytes/2 {
		c.rows.Remove(row)
		return
	}
	c.rows.Put(row, value, int64(size))
	c.rows.Trim(maxCachedBytes)
}
