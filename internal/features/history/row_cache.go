package history

import (
	"unsafe"

	"github.com/kvnode/kvnode/internal/base/lru"
)

// maxCachedBytes is the unscaled bound. It is enough for the summaries and snapshots of 160 documents of 100 kB, or
// 20,000 of 400 bytes.
const maxCachedBytes, leastCachedBytes = 16 << 20, 2 << 20

// maxCachedKeys is the number of keys in the largest batch that adds rows to the cache.
const maxCachedKeys = 256

// rowCache keeps the rows that the next edit of a key will read: its summary and its snapshot. While people type, each
// key that they press would otherwise read a whole copy of their document from the disk.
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
func (c *rowCache) note(b *batch, maxBytes int64) {
	// The keys of an import are unlikely to be edited soon, and would push out those in which people are typing.
	isImport := len(b.entriesOf) > maxCachedKeys
	set := func(row string, value []byte) {
		if _, isCached := c.rows.Peek(row); isCached || !isImport {
			c.set(row, value, maxBytes)
		}
	}
	for row, value := range b.read {
		if _, isChanged := b.changed[row]; !isChanged && isReadByNextEdit(row) {
			set(row, value)
		}
	}
	for row, value := range b.changed {
		if b.read == nil {
			value = nil
		}
		if isReadByNextEdit(row) {
			set(row, value)
		}
	}
}

// set removes a row if the value is nil.
func (c *rowCache) set(row string, value []byte, maxBytes int64) {
	size := int64(recentBytes(row, value))
	if value == nil || size > maxBytes/2 {
		c.rows.Remove(row)
		return
	}
	c.rows.Put(row, value, size)
	c.rows.Trim(maxBytes)
}
