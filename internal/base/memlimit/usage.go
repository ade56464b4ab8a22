package memlimit

import "slices"

// Use says what memory is for. The names appear in the status and in metrics.
type Use string

// The uses of memory. The first four are data.
const (
	Tables  Use = "tables"  // the keys and values of eventual tables
	Indexes Use = "indexes" // of eventual tables
	History Use = "history" // the records of edits in three-way tables
	Content Use = "content" // the list of chunks, and the chunks of a node without a disk

	Caches      Use = "caches"      // overwritten values, handlers' results, watch history, the journal
	Storage     Use = "storage"     // the caches and write buffers of the stores on disk, and Raft's logs
	Plugins     Use = "plugins"     // compiled modules and idle instances
	Network     Use = "network"     // what is queued for, or from, other nodes and read replicas
	Connections Use = "connections" // of clients

	// Requests is what has been reserved. It has no gauge.
	Requests Use = "requests"
)

// IsData reports whether the use counts towards [Limit.DataShare].
func (u Use) IsData() bool { return u == Tables || u == Indexes || u == History || u == Content }

type gauge struct {
	use   Use
	bytes func() int64
}

// Track counts what bytes returns as memory of that use, until untrack is called. Any goroutine may
// call bytes at any time, also with the caller's locks held, so it should only load atomic counters.
func (l *Limit) Track(use Use, bytes func() int64) (untrack func()) {
	if l == nil {
		return func() {}
	}
	g := &gauge{use, bytes}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gauges = append(slices.Clip(l.gauges), g)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.gauges = slices.DeleteFunc(slices.Clone(l.gauges), func(other *gauge) bool { return other == g })
	}
}

// Refresh reads the gauges, and returns the size of the data.
func (l *Limit) Refresh() (dataBytes int64) {
	if l == nil {
		return 0
	}
	var tracked int64
	for _, g := range l.currentGauges() {
		n := g.bytes()
		if tracked += n; g.use.IsData() {
			dataBytes += n
		}
	}
	l.data.Store(dataBytes)
	if tracked < l.tracked.Swap(tracked) {
		l.wakeWaiters()
	}
	return dataBytes
}

// DataBytes returns the size of the data at the last Refresh.
func (l *Limit) DataBytes() int64 {
	if l == nil {
		return 0
	}
	return l.data.Load()
}

// Usage returns the current bytes of each use.
func (l *Limit) Usage() map[Use]int64 {
	if l == nil {
		return nil
	}
	usage := map[Use]int64{Requests: l.reserved.Load()}
	for _, g := range l.currentGauges() {
		usage[g.use] += g.bytes()
	}
	return usage
}

func (l *Limit) currentGauges() []*gauge {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gauges
}
