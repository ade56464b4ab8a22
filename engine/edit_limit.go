package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The records of all keys together are bounded by Config.HistoryBytes. The step only adds up a counter
// for each partition. Whatever looks at keys runs in the background, one reduction at a time:
//
//  1. If no member is absent, it settles the keys with the largest histories, and waits for their
//     records to be collected. Their home nodes decide, because concurrent settlements by several
//     nodes would be siblings again.
//  2. If that is not enough, the largest histories lose their values. A merge that needs one of those
//     asks the other members, and fails if they lack it too.

const (
	// The default bound is baseHistoryBytes plus historyFactor times the size of the three-way tables.
	baseHistoryBytes = 256 << 20
	historyFactor    = 4
	// historyCheckInterval is the time between checks of the bound, and between reductions.
	historyCheckInterval = time.Second
)

var errHistoryDropped = errors.New("the merge records of three-way tables have exceeded their limit, and old edits were discarded, so merges may fail: " +
	"bring absent members back or forget them, or raise --merge-record-bytes")

// historyLimiter is the step's state for the bound.
type historyLimiter struct {
	nextCheck  time.Time
	isReducing bool
	// hasAlarmed is set from an alarm until the history is below half of its bound.
	hasAlarmed bool
}

// reduceHistory asks for a reduction. The outcome comes back as historyReduced.
type reduceHistory struct{ isAnyAbsent bool }

// historyReduced reports the end of a reduction, and the size of the values that it has discarded.
type historyReduced struct{ dropped int64 }

func (reduceHistory) effect() {}

// historyUse returns the memory that the records take, and its bound.
func (sh *sharedState) historyUse() (used, limit int64) {
	var data int64
	for _, t := range sh.store.sortedTables() {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) {
				used += r.Edits().Bytes()
				if t.isThreeWay() {
					data += r.Bytes()
				}
			})
		}
	}
	return used, cmp.Or(sh.cfg.HistoryBytes, baseHistoryBytes+historyFactor*data)
}

// checkHistory starts a reduction if the records exceed their bound.
func (c *Core) checkHistory() {
	h := &c.history
	isDue := !h.isReducing && !c.now.Before(h.nextCheck)
	if !c.boot.ready || !isDue {
		return
	}
	h.nextCheck = c.now.Add(historyCheckInterval)
	used, limit := c.shared.historyUse()
	c.limitForgottenHistory(used, limit)
	switch {
	case used > limit:
		h.isReducing = true
		c.do(reduceHistory{isAnyAbsent: c.members.isAnyAbsent(c.members.knownActors())})
	case used <= limit/2:
		h.hasAlarmed = false
	}
}

func (e historyReduced) apply(c *Core) {
	h := &c.history
	h.isReducing, h.nextCheck = false, c.now.Add(historyCheckInterval)
	if e.dropped > 0 && !h.hasAlarmed {
		h.hasAlarmed = true
		err := errHistoryDropped
		if v := c.shared.published.Load(); v.hasAbsentMembers() {
			err = fmt.Errorf("%w (absent: %s)", err, v.disconnected(v.known))
		}
		c.shared.report(Event{Kind: EventAlarm, Err: err, Attrs: []slog.Attr{slog.Int64("bytes", e.dropped)}})
	}
}

// reduceHistory performs the effect.
func (e *Engine) reduceHistory(f reduceHistory) {
	e.settleLargest(f.isAnyAbsent)
	if !f.isAnyAbsent { // records stay for an absent member, so waiting would free nothing
		e.awaitHistoryCollection()
	}
	var dropped int64
	if excess := e.shared.historyExcess(); excess > 0 && e.ctx.Err() == nil {
		dropped = e.shared.store.shrinkLargest(excess)
	}
	e.post(historyReduced{dropped})
}

// historyExcess returns how many bytes to free, or 0 while the records are within their bound. That
// includes some room, so that the next write does not cause another reduction.
func (sh *sharedState) historyExcess() int64 {
	used, limit := sh.historyUse()
	if used <= limit {
		return 0
	}
	return used - limit + limit/8
}

// settleLargest settles the keys with the largest histories, until those make up the excess. A local
// table does not depend on absent members.
func (e *Engine) settleLargest(isAnyAbsent bool) {
	s, excess := e.shared.store, e.shared.historyExcess()
	tables := slices.DeleteFunc(s.servedTables(), func(t *table) bool { return isAnyAbsent && t.isReplicated() })
	mustFreeMore := func() bool { return excess > 0 && e.ctx.Err() == nil }
	for batch := range slices.Chunk(largestHistories(tables), settleBatch) {
		for len(batch) > 0 && mustFreeMore() {
			t, expected := batch[0].t, int64(0)
			var keys []string
			for ; len(batch) > 0 && batch[0].t == t && expected < excess; batch = batch[1:] {
				keys, expected = append(keys, batch[0].key), expected+batch[0].bytes
			}
			var done kv.Settlement
			e.check("settle keys to reduce their history", e.settleBatch(e.ctx, t, keys, &done))
			// A key that has one version, or has just changed, is collected anyway.
			excess -= expected * int64(done.Settled+done.Single+done.Changed) / int64(len(keys))
		}
	}
}

// awaitHistoryCollection waits until the records are within their bound, for as long as a writer would.
func (e *Engine) awaitHistoryCollection() {
	isExceeded := func() bool { return e.ctx.Err() == nil && e.shared.historyExcess() > 0 }
	for pauses := 0; pauses < collectionPauses && isExceeded(); pauses++ {
		e.awaitCollection(e.ctx, nil, pauses)
	}
}

// shrinkLargest makes the largest histories lose values, until that has freed the excess.
func (s *store) shrinkLargest(excess int64) (freed int64) {
	for _, h := range largestHistories(s.sortedTables()) {
		if freed >= excess {
			break
		}
		h.t.partition(h.key).update(func(r *replica.Replica) { freed += r.ShrinkEdits(h.key, excess-freed) })
	}
	return freed
}

// historySize is the memory that the records of one key take.
type historySize struct {
	t     *table
	key   string
	bytes int64
}

// largestHistories lists the keys that have records, largest history first.
func largestHistories(tables []*table) (all []historySize) {
	for _, t := range tables {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) {
				for key, bytes := range r.Edits().Sizes() {
					all = append(all, historySize{t, key, bytes})
				}
			})
		}
	}
	slices.SortFunc(all, func(a, b historySize) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), strings.Compare(a.t.name, b.t.name), strings.Compare(a.key, b.key))
	})
	return all
}
