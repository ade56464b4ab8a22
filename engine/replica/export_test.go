package replica

import "github.com/kvnode/kvnode/clock"

// BreakFingerprint flips a bit in the high or low half of a key's stored fingerprint, as bad memory does.
func BreakFingerprint(r *Replica, key string, half int) {
	r.objects.places.find(placedOf(key)).sum[half] ^= 1
}

// NumWaiting returns how often keys are listed as waiting for their contexts to be stripped.
func NumWaiting(r *Replica) int { return r.waits.listed + len(r.waits.open.places) }

// BreakVersion flips bits in the author, the counter and the stamp of a key in a flat cell.
func BreakVersion(r *Replica, key string, author uint16, counter, stamp uint64) {
	c := r.objects.places.find(placedOf(key)).flat()
	c.author ^= author
	c.counter ^= counter
	c.stamp ^= clock.Timestamp(stamp)
}
