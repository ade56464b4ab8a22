package replica

// BreakFingerprint flips a bit in the high or low half of a key's stored fingerprint, as bad memory does.
func BreakFingerprint(r *Replica, key string, half int) {
	r.objects.places.find(placedOf(key)).sum[half] ^= 1
}

// NumWaiting returns how often keys are listed as waiting for their contexts to be stripped.
func NumWaiting(r *Replica) int { return r.waits.listed + len(r.waits.open.places) }
