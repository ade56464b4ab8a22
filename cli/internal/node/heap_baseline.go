package node

import "time"

const (
	// burstPeriod is how long the live heap must stay large before that no longer counts as a burst of work.
	burstPeriod = 3 * time.Second
	// overloadPeriod is how long it must stay large before Go's limit makes room for it, while the node
	// is overloaded. It is long enough for slow clients to lose their connections, and for queues to drain.
	overloadPeriod = 30 * time.Second
	// maxHoldBack is how long an overloaded node may hold back all large requests.
	maxHoldBack = 2 * burstPeriod
)

// baseline estimates the live heap without work in progress, as the smallest live heap of some time.
//
// A few seconds are enough, unless the node is overloaded. After a network split, for example, clients and
// repair together keep the heap of a full node large for longer. If Go's limit made room for that, the node
// would admit more requests, which would raise the limit again, until the process exceeded --max-memory.
type baseline struct {
	recent, lasting recentMinimum
	// admittedAt is when a large request was last admitted, and heldBackAt when one last had to wait.
	admittedAt, heldBackAt time.Time
}

// note adds a measurement. recent is the smallest live heap of the last seconds. lasting looks further back
// if the node is overloaded.
func (b *baseline) note(now time.Time, live uint64) (recent, lasting uint64) {
	period := burstPeriod
	if b.isOverloaded(now) {
		period = overloadPeriod
	}
	return b.recent.note(now, live, burstPeriod), b.lasting.note(now, live, period)
}

// isOverloaded reports whether the node holds back some large requests, and admits others. If it admits none,
// they are not what keeps the heap large. It may have opened too large a data directory, and then needs room
// so that users can read and delete.
func (b *baseline) isOverloaded(now time.Time) bool {
	return now.Sub(b.heldBackAt) < burstPeriod && now.Sub(b.admittedAt) < maxHoldBack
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
