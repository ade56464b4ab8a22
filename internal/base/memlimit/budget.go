package memlimit

// FullLateBytes is the default budget for overwritten values on a node with enough memory.
const FullLateBytes = 64 << 20

// LateBytes returns the default budget for overwritten values at this limit. A limit below the least that users
// may set, which only tests have, counts as that.
func (l *Limit) LateBytes() int64 {
	return l.ScaleDownTo(FullLateBytes, FullLateBytes*MinBytes/fullSizeBytes)
}

// ScaleDownTo is like [Limit.Scale], for a budget that needs a certain size to work at all. The
// result is between least and full.
func (l *Limit) ScaleDownTo(full, least int64) int64 {
	return min(full, max(least, l.Scale(full)))
}

// ReserveIfFree is like [Limit.TryReserve], for a caller that has another way to continue. A failure
// does not count as a refusal.
func (l *Limit) ReserveIfFree(bytes int64) bool { return l == nil || l.take(bytes) }
