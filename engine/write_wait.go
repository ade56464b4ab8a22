package engine

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// ackTracker is who waits for acknowledgements.
type ackTracker struct {
	*env

	members   *membership
	boot      *boot
	persister *persister

	waiters map[*partition][]*waiter
	// round counts the looks at them.
	round uint64
	// applied is what members have in memory of lax partitions, and may not have on disc yet.
	applied map[*partition]*inMemory
}

// inMemory is what each member has in memory of a partition. It is kept for a while when nobody waits: an answer may be here before the writer asks.
type inMemory struct {
	by     map[clock.Actor]*clock.Clock
	isIdle bool // nothing has come since the last look
}

func newAckTracker() ackTracker {
	return ackTracker{waiters: map[*partition][]*waiter{}, applied: map[*partition]*inMemory{}}
}

// waiter is a writer that waits until enough members have its dots.
type waiter struct {
	dots  []waitDot
	level AckLevel
	// table is that of the dots' keys, whose homes have to have them too; nil where that does not matter.
	table *table
	// onDisk says that the table is: then those that have written it there count alone.
	onDisk bool
	// lazySync says that it is enough if they have it in memory.
	lazySync bool
	// timeout bounds the wait; deadline is set when the wait begins.
	timeout  time.Duration
	deadline time.Time
	// done is called once, in the step, with the number of members, this one included, that have all dots.
	done func(acked int, err error)
	over bool
	// checked is the round in which it was looked at last.
	checked uint64
	// first is room for the dot of a single write.
	first [1]waitDot
}

type waitDot struct {
	p   *partition
	dot clock.Dot
	key string
}

// newWaiter waits for writes that were applied here.
func newWaiter(t *table, ws []replica.Write, done []replica.Written, level AckLevel, timeout time.Duration) *waiter {
	if t.options.Local {
		level = AckLocal
	}
	w := &waiter{level: level, onDisk: t.options.Storage == OnDisk, lazySync: t.parts[0].isLazySync(), timeout: timeout}
	w.dots = w.first[:0]
	if level == AckOne || level == AckQuorum {
		w.table = t
	}
	for i, d := range done {
		key := ws[i].Key
		if !d.Dot.Actor.IsZero() {
			w.dots = append(w.dots, waitDot{p: t.partition(key), dot: d.Dot, key: key})
		}
		for _, dot := range d.Others {
			w.dots = append(w.dots, waitDot{p: t.partition(key), dot: dot, key: key})
		}
	}
	return w
}

func (tr *ackTracker) await(w *waiter) {
	w.deadline = tr.now.Add(w.timeout)
	slices.SortStableFunc(w.dots, func(a, b waitDot) int { return catalogue.ComparePartitions(a.p.id, b.p.id) })
	if tr.checkWaiter(w) {
		return
	}
	for _, d := range w.dots {
		if ws := tr.waiters[d.p]; len(ws) == 0 || ws[len(ws)-1] != w {
			tr.waiters[d.p] = append(ws, w)
		}
	}
}

// checkWaiter ends the wait if it can, and says whether it is over.
func (tr *ackTracker) checkWaiter(w *waiter) bool {
	if w.over {
		return true
	}
	acked, enough := tr.countAcks(w)
	switch {
	case enough && tr.isAtHome(w):
		tr.end(w, acked, nil)
	case !tr.now.Before(w.deadline) || tr.stopped: // then nobody confirms anything any more
		tr.end(w, acked, ErrNotAcknowledged)
	}
	return w.over
}

// end tells the writer, once what it has written here is on disc if it is to be.
func (tr *ackTracker) end(w *waiter, acked int, err error) {
	if w.lazySync || !slices.ContainsFunc(w.dots, func(d waitDot) bool { return d.p.isPersistent() }) {
		w.end(acked, cmp.Or(err, tr.checkCatalogueSaved(w)))
		return
	}
	w.over = true
	tr.persister.whenDurable(func(failed error) { w.done(acked, cmp.Or(err, errUnsaved(failed), tr.checkCatalogueSaved(w))) })
}

// errUnsaved is the error of a write whose batch has failed, if it has.
func errUnsaved(failed error) error {
	if failed == nil {
		return nil
	}
	return fmt.Errorf("%w: this node could not write it to its disc: %w", ErrNotAcknowledged, failed)
}

// isAtHome says whether the homes of the keys have the dots. Else a condition could hold there that a confirmed write has ended. One that is behind is sent
// nothing: it sees that it misses frames, and asks the members before it decides.
func (tr *ackTracker) isAtHome(w *waiter) bool {
	if w.table == nil || !tr.store.hasHomes(w.table) {
		return true
	}
	return !slices.ContainsFunc(w.dots, func(d waitDot) bool {
		home := tr.members.homeOf(w.table, d.key)
		return home != tr.cfg.Actor && !tr.members.peers[home].window.behind && tr.lacks(home, w, d)
	})
}

func (w *waiter) end(acked int, err error) {
	w.over = true
	w.done(acked, err)
}

// countAcks counts the members that have the dots, this one included. Of a table on disc only those count that keep it there.
func (tr *ackTracker) countAcks(w *waiter) (acked int, enough bool) {
	if !w.onDisk || tr.persists() {
		acked = tr.weight(tr.cfg.Actor, w)
	}
	all := true
	for _, p := range tr.members.sorted {
		switch {
		case w.onDisk && !p.hello.hasDisk():
		case tr.knows(p.actor, w):
			acked += tr.weight(p.actor, w)
		case tr.boot.awaits(p):
			all = false
		}
	}
	switch w.level {
	case AckAll:
		return acked, all && acked > 0
	case AckQuorum:
		return acked, tr.hasQuorum(w)
	case AckOne:
		return acked, acked >= 2
	case AckLocal:
	}
	return acked, acked > 0
}

// hasQuorum says whether most of the known members that count have the dots, this one included: also those that have left since they confirmed.
func (tr *ackTracker) hasQuorum(w *waiter) bool {
	v := tr.published.Load()
	known, n := v.known, tr.weight(tr.cfg.Actor, w)
	if w.onDisk {
		if known = v.membersWithDisks(); !tr.persists() {
			n = 0
		}
	}
	for _, m := range known {
		if m.Actor != tr.cfg.Actor && tr.knows(m.Actor, w) {
			n += tr.weight(m.Actor, w)
		}
	}
	return n >= quorum(len(known))
}

// quorum is the majority of the known members; a node that is not listed yet counts as the only one.
func quorum(known int) int { return max(known, 1)/2 + 1 }

// knows says whether a member has what a writer waits for.
func (tr *ackTracker) knows(member clock.Actor, w *waiter) bool {
	return !slices.ContainsFunc(w.dots, func(d waitDot) bool { return tr.lacks(member, w, d) })
}

// overdueAfter is how long a confirmation may take before it is taken for one that will not come.
const overdueAfter = time.Second

// isOverdue says whether a writer has waited that long for a member that is not known to have its mutation in a partition.
func (tr *ackTracker) isOverdue(member clock.Actor, p *partition) bool {
	return slices.ContainsFunc(tr.waiters[p], func(w *waiter) bool {
		return !w.over && w.timeout-w.deadline.Sub(tr.now) >= overdueAfter && !tr.knows(member, w)
	})
}

func (tr *ackTracker) lacks(member clock.Actor, w *waiter, d waitDot) bool {
	return !d.p.knows(member, d.dot) && (!w.lazySync || !tr.hasApplied(member, d))
}

func (tr *ackTracker) hasApplied(member clock.Actor, d waitDot) bool {
	has := tr.applied[d.p]
	return has != nil && has.by[member] != nil && has.by[member].Has(d.dot)
}

// noteApplied notes that a member has mutations in memory.
func (tr *ackTracker) noteApplied(member clock.Actor, p *partition, dots []clock.Dot) {
	has := tr.applied[p]
	if has == nil {
		has = &inMemory{by: map[clock.Actor]*clock.Clock{}}
		tr.applied[p] = has
	}
	if has.isIdle = false; has.by[member] == nil {
		has.by[member] = &clock.Clock{}
	}
	for _, d := range dots {
		has.by[member].Add(d)
	}
}

// checkWaiters looks at the waiters of partitions of which some member's knowledge grew, each once.
func (tr *ackTracker) checkWaiters(touched []*partition) {
	tr.round++
	for _, p := range touched {
		tr.checkPartitionWaiters(p)
	}
}

func (tr *ackTracker) checkPartitionWaiters(p *partition) {
	left := slices.DeleteFunc(tr.waiters[p], func(w *waiter) bool {
		seen := w.checked == tr.round
		w.checked = tr.round
		return w.over || !seen && tr.checkWaiter(w)
	})
	if len(left) == 0 {
		delete(tr.waiters, p)
		return
	}
	tr.waiters[p] = left
}

// checkAllWaiters looks at every wait: time has passed, or the members have changed.
func (tr *ackTracker) checkAllWaiters() {
	for p, has := range tr.applied {
		if has.isIdle && len(tr.waiters[p]) == 0 {
			delete(tr.applied, p)
		}
		has.isIdle = true
	}
	tr.checkWaiters(sortedPartitions(tr.waiters))
}

// weight is 1 for a member whose confirmation counts for a writer, and 0 for one that has yet to
// write the table to its disc.
func (tr *ackTracker) weight(member clock.Actor, w *waiter) int {
	if w.onDisk && slices.ContainsFunc(w.dots, func(d waitDot) bool { return !tr.members.hasCompletedStorageChange(member, d.p) }) {
		return 0
	}
	return 1
}

// checkCatalogueSaved is checkCatalogueDisks for a change that was admitted before the disks failed.
func (tr *ackTracker) checkCatalogueSaved(w *waiter) error {
	if len(w.dots) == 0 || w.dots[0].p != tr.store.catalogue || tr.store.hasDisk() {
		return nil
	}
	hasFailed := tr.persister.disk != nil
	for _, p := range tr.members.sorted {
		if p.hello.hasDisk() && tr.knows(p.actor, w) {
			return nil
		}
		hasFailed = hasFailed || p.hello.diskState()&diskFailed != 0
	}
	if !hasFailed {
		return nil
	}
	return fmt.Errorf("%w: no disk has it, so a restart may undo it: see 'kvnode cluster health'", ErrNotAcknowledged)
}
