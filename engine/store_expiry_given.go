package engine

import (
	"slices"
	"sync/atomic"

	"github.com/kvnode/kvnode/engine/internal/replica"
)

// A node that has heard no other clock may delete a key only if it has derived the expiry time from its own
// clock, because an error of that clock then cancels out. Any other expiry time is given: a client has named
// it, or the write has kept it from a version of another incarnation.

// givenExpiries is the range of the given expiry times that this node has written to a partition. A derived
// time within the range counts as given, which only delays a delete. Safe for concurrent use.
type givenExpiries struct {
	// first and last are in Unix milliseconds, or 0 if the range is empty.
	first, last atomic.Int64
}

func (g *givenExpiries) add(end replica.Instant) {
	if end.IsNever() {
		return
	}
	at := end.UnixMilli()
	for old := g.first.Load(); (old == 0 || at < old) && !g.first.CompareAndSwap(old, at); {
		old = g.first.Load()
	}
	for old := g.last.Load(); at > old && !g.last.CompareAndSwap(old, at); {
		old = g.last.Load()
	}
}

func (g *givenExpiries) contains(end replica.Instant) bool {
	return g.first.Load() <= end.UnixMilli() && end.UnixMilli() <= g.last.Load()
}

// noteGivenExpiry records an expiry time of a key that is about to be written, which may be never.
func (t *table) noteGivenExpiry(key string, end replica.Instant) {
	if !end.IsNever() {
		t.partition(key).givenExpiries.add(end)
	}
}

// isClockUnchecked reports whether there are other members, and this node has heard none of their clocks.
func (sh *sharedState) isClockUnchecked() bool {
	return !sh.store.clusterTime.Load().hasOtherClocks && !sh.published.Load().isOnlyMember()
}

// tracksGivenExpiries reports whether the sweeper must tell given expiry times from derived ones.
func (sh *sharedState) tracksGivenExpiries() bool {
	return sh.isClockUnchecked() || sh.store.clusterTime.Load().isUnsettled
}

// noteKeptExpiriesLocked records the expiry times that writes keep from other incarnations or from a backup.
func (sh *sharedState) noteKeptExpiriesLocked(t *table, ws []replica.Write) {
	for i := range ws {
		w := &ws[i]
		isKept := func(v replica.Version) bool { return v.Ends == w.Ends && v.Dot.Actor != sh.cfg.Actor }
		if w.Fork != nil || !w.Ends.IsNever() && slices.ContainsFunc(t.partition(w.Key).rep.Get(w.Key), isKept) {
			eachExpiry(w, func(end *replica.Instant) { t.noteGivenExpiry(w.Key, *end) })
		}
	}
}
