package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// While a member is absent, the others collect the middle of their runs without it. That is safe only
// if it gets nothing from any of them. So a node that misses a known member announces a hash of the
// nodes that it does reach. If all its peers announce the same hash, they reach each other and nobody
// else, and the rest are absent. Until then everybody counts as present, and nothing new is shared.
//
// Each also announces its membership generation. The view's ID is a hash of all of these, so the
// members compute the same one, and another if the same network split happens again.

// connectedSet is that announcement.
type connectedSet struct {
	hash       uint64 // of connectedActors
	generation uint64
}

// connectedActors returns this node and its peers, sorted.
func (m *membership) connectedActors() []clock.Actor {
	actors := []clock.Actor{m.shared.cfg.Actor}
	for _, p := range m.sorted {
		actors = append(actors, p.actor)
	}
	slices.SortFunc(actors, clock.Actor.Compare)
	return actors
}

// isAnyAbsent reports whether one of these other members is not connected.
func (m *membership) isAnyAbsent(known []clock.Actor) bool {
	return slices.ContainsFunc(known, func(a clock.Actor) bool { return m.peers[a] == nil })
}

// announcement returns this node's connectedSet, unless all the known members are connected.
func (m *membership) announcement(known []clock.Actor) (_ connectedSet, ok bool) {
	if !m.boot.ready || !m.isAnyAbsent(known) {
		return connectedSet{}, false
	}
	var b []byte
	for _, a := range m.connectedActors() {
		id := a.Bytes()
		b = append(b, id[:]...)
	}
	return connectedSet{hash: xxh3.Hash(b), generation: m.generation}, true
}

// editView returns the view for collecting records. known must be sorted.
func (m *membership) editView(known []clock.Actor) merge.View {
	ours, ok := m.announcement(known)
	if !ok {
		return merge.View{Present: known}
	}
	v, b := merge.View{}, binary.BigEndian.AppendUint64(nil, ours.hash)
	for _, a := range m.connectedActors() {
		theirs := ours
		if p := m.peers[a]; p != nil {
			if !p.hello.MissesMembers || p.hello.Connected.hash != ours.hash {
				// This peer reaches other nodes than this one does. It may pass the middle of a run on to an absent member.
				return merge.View{Present: known}
			}
			theirs = p.hello.Connected
			v.Present = append(v.Present, a)
		}
		b = binary.BigEndian.AppendUint64(b, theirs.generation)
	}
	v.ID = xxh3.Hash(b) | 1
	return v
}

// collectEditsLocked drops the records of a partition that no merge will need. A node that is not ready
// may not know all members yet.
func (c *Core) collectEditsLocked(p *partition, v merge.View) {
	if !c.boot.ready && p.rep.Edits().Len() > 0 {
		// Without this, a node that is catching up keeps a whole old value for each key, which can fill its memory.
		p.rep.RebaseEdits()
	}
	hasWork := p.threeWay.Load() || p.rep.Edits().Len() > 0
	if !c.boot.ready || !hasWork {
		p.withEditView = nil
		return
	}
	p.withEditView = p.rep
	if p.rep.CollectEdits(v) {
		c.noteActivity()
	}
	if p.rep.Edits().TakeUrgent() {
		c.repair.syncWithin(urgentSyncInterval)
	}
}

// urgentSyncInterval is how often clocks are compared while a key has a large history. Its records stay
// for about three such rounds.
const urgentSyncInterval = 4 * TickInterval

// collectionAwaited reports that a write is waiting for records to be collected, which takes the
// peers' clocks.
type collectionAwaited struct{}

func (collectionAwaited) apply(c *Core) { c.repair.syncSoon() }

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
	mayCount := func(t *table) bool { return t.isAwake() || t.isThreeWay() }
	for _, t := range sh.store.tablesWhere(mayCount) {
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
