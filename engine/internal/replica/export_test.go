package replica

import (
	"unsafe"

	"github.com/kvnode/kvnode/clock"
)

// The sizes of the two forms of a key in memory.
const (
	FlatCellSize = flatSize
	WideCellSize = int(unsafe.Sizeof(wideCell{}))
)

// BreakFingerprint flips a bit in the high or low half of a key's stored fingerprint, as faulty
// memory would.
func BreakFingerprint(r *Replica, key string, half int) {
	r.objects.trie.find(hashed(key)).sum[half] ^= 1
}

// BreakKeyHash flips a bit in the hash that a wide cell stores.
func BreakKeyHash(r *Replica, key string) { r.objects.find(key).wide().keyHash ^= 1 << 63 }

// MaxStripKeys limits the contexts stripped by one call.
const MaxStripKeys = maxStripKeys

// NumWaiting returns the number of entries in the strip queue.
func NumWaiting(r *Replica) int { return r.stripQueue.listed + len(r.stripQueue.open.keyHashes) }

// BreakVersion flips bits in the author, the counter and the timestamp of a flat cell.
func BreakVersion(r *Replica, key string, author uint16, counter, stamp uint64) {
	c := r.objects.trie.find(hashed(key)).flat()
	c.author ^= author
	c.counter ^= counter
	c.stamp ^= clock.Timestamp(stamp)
}
