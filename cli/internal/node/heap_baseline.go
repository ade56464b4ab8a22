package node

import "time"

const (
	// burstPeriod is how long the live heap must stay large before that no longer counts as a burst of work.
	burstPeriod = 3 * time.Second
	// overloadPeriod is how long it must stay large before Go's limit makes room for it, while large requests
	// are being held back. It is long enough for slow clients to lose their connections, and for queues to drain.
	overloadPeriod = 30 * time.Second
)

// baseline estimates the live heap without work in progress, as the smallest live heap of some time.
//
// A few seconds are enough, unless the node is overloaded. After a network split, for example, clients and
// repair together keep the heap of a full node large for longer. If Go's limit made room for that, the node
// would admit more requests, which would raise the limit again, until the process exceeded --max-memory.
type baseline struct {
	recent, lasting recentMinimum
	// heldBackAt is when a large request last had to wait.
	heldBackAt time.Time
}

// note adds a measurement. hasHeldBack says whether a large request has had to wait since the previous one.
// recent is the smallest live heap of the last seconds. lasting looks further back if the node is overloaded.
func (b *baseline) note(now time.Time, live uint64, hasHeldBack bool) (recent, lasting uint64) {
	if hasHeldBack {
		b.heldBackAt = now
	}
	period := burstPeriod
	if isOverloaded := now.Sub(b.heldBackAt) < burstPeriod; isOverloaded {
		period = overloadPeriod
	}
	return b.recent.note(now, live, burstPeriod), b.lasting.note(now, live, period)
}

// recentMinimum is the least value of the current period and the previous one.
type recentMinimum struct {
	start             time.Time
	current, previous uint64
}

// note adds a value, and returns the minimum.
func (m *recentMinimum) note(now time.Time, value uint64, period time.Duration) uint64 {
	if now.Sub(m.start) >= period {
		m.start, m.previous, m.current = now, m.current, value
	}
	m.current = min(m.current, value)
	return min(m.current, m.previous)
}
