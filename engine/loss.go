package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"
)

const (
	// fastSyncPeriod is how long after a loss a node with waiting writers compares clocks every fastSyncInterval.
	fastSyncPeriod   = 2 * time.Second
	fastSyncInterval = 2 * TickInterval
	// lossBurstGap is the quiet that ends a spell of losses, and how long into one transfers begin anew:
	// a route that keeps breaking must not starve slow transfers over the others.
	lossBurstGap = 10 * time.Second
)

// losses is when the network has said that payloads may be lost.
type losses struct {
	first, last time.Time // of the latest spell
	compared    time.Time
}

// note takes a loss, and reports whether its spell is still young.
func (l *losses) note(now time.Time) bool {
	if now.Sub(l.last) > lossBurstGap {
		l.first = now
	}
	l.last, l.compared = now, now
	return now.Sub(l.first) < lossBurstGap
}

// isFastSyncDue reports whether it is time to compare clocks again, and takes that for done.
func (l *losses) isFastSyncDue(now time.Time) bool {
	if now.Sub(l.last) > fastSyncPeriod || now.Sub(l.compared) < fastSyncInterval {
		return false
	}
	l.compared = now
	return true
}

// onLoss repairs at once. A transfer that has had no answer yet may have lost it, and would keep its
// partition from repair for as long as writers wait: it begins anew. A node that is not ready has no
// writers, and much on its way.
func (r *repairs) onLoss() {
	r.syncSoon()
	if !r.boot.ready || !r.losses.note(r.now) {
		return
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.incoming), catalogue.ComparePartitions) {
		if t := r.incoming[id]; t.step == 1 && t.chunk == nil {
			r.sendFinalAck(t) // or its chunk would stay in the peer's window
			r.forgetTransfer(t)
		}
	}
}

// maybeFastSync compares clocks again while writers wait after a loss. Nobody acknowledges what a repair
// has brought: only clocks tell.
func (r *repairs) maybeFastSync() {
	if len(r.ackTracker.waiters) > 0 && r.losses.isFastSyncDue(r.now) {
		r.syncSoon()
	}
}
