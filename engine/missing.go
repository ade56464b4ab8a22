package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// maxComparing bounds the tables that a node compares with its donor's at a time.
	maxComparing = 64
	// compareTimeout is how long the donor may take to compare a table; then its partitions are taken without.
	compareTimeout = time.Second
)

// syncPlan is what a node that is not ready may lack of what its donor has. Each table is compared first, with one question for all its partitions, and those
// that differ are taken: most tables of a node that was away for a moment are equal, and so are empty ones. What an event changes is seen to at the front of
// these lists, so that the time to become ready grows with the tables, and not with their square.
type syncPlan struct {
	donor clock.Actor
	// opened is the count of the space's tables that these lists are of.
	opened uint64
	// unasked are the tables to compare, asked those that are being compared, and differing the partitions to take, those under way first.
	unasked   []*table
	asked     map[string]askedTable
	differing []*partition
}

type askedTable struct {
	*table

	at time.Time
}

// pulledAll starts what is missing and says whether there is nothing left.
func (b *boot) pulledAll() bool {
	if !b.pulledFrom(b.store.catalogue) {
		return false
	}
	b.planSync()
	b.askTables()
	b.pullDiffering()
	m := &b.syncPlan
	return len(m.unasked)+len(m.asked)+len(m.differing) == 0
}

// planSync begins the lists anew when there is another donor, or other tables.
func (b *boot) planSync() {
	m := &b.syncPlan
	if opened := b.store.opened.Load(); m.donor != b.donor || m.opened != opened {
		*m = syncPlan{donor: b.donor, opened: opened, asked: map[string]askedTable{}}
		for _, t := range b.store.sortedTables() {
			isMissing := func(p *partition) bool { return !b.hasPulled(p) }
			if !t.options.Local && slices.ContainsFunc(t.parts[:], isMissing) {
				m.unasked = append(m.unasked, t)
			}
		}
	}
}

// askTables has some tables compared.
func (b *boot) askTables() {
	m := &b.syncPlan
	for len(m.asked) < maxComparing && len(m.unasked) > 0 {
		t := m.unasked[0]
		m.unasked = m.unasked[1:]
		m.asked[t.name] = askedTable{table: t, at: b.now}
		b.send(m.donor, LaneFast, b.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
	}
}

// compared notes which partitions of a table differ from the donor's.
func (b *boot) compared(by clock.Actor, f clocksFrame) {
	m := &b.syncPlan
	t, asked := m.asked[f.Table]
	if b.ready || by != m.donor || !asked || f.Epoch != t.epoch {
		return
	}
	b.noteAnswer(by)
	for _, e := range f.Equal {
		if e.Index >= 0 && e.Index < Partitions && !e.SumDiffers && t.parts[e.Index].equals(e.Hash) {
			b.pulled[t.parts[e.Index]] = by
		}
	}
	b.endComparison(t.table)
	b.advance()
}

// endComparison lists what is not known to be equal.
func (b *boot) endComparison(t *table) {
	m := &b.syncPlan
	delete(m.asked, t.name)
	for _, p := range t.parts {
		if !b.hasPulled(p) {
			m.differing = append(m.differing, p)
		}
	}
}

// expireComparisons takes the tables whose comparison got lost.
func (b *boot) expireComparisons() {
	m := &b.syncPlan
	for _, name := range slices.Sorted(maps.Keys(m.asked)) {
		if t := m.asked[name]; b.now.Sub(t.at) > compareTimeout {
			b.endComparison(t.table)
		}
	}
}

// pullDiffering takes the partitions at the front of the list. Those that are complete leave it.
func (b *boot) pullDiffering() {
	m, seen := &b.syncPlan, 0
	var left []*partition
	for ; seen < len(m.differing) && len(left) < maxTransfers; seen++ {
		if p := m.differing[seen]; !b.pulledFrom(p) {
			left = append(left, p)
		}
	}
	m.differing = m.differing[seen-len(left):]
	copy(m.differing, left)
}

func (b *boot) hasPulled(p *partition) bool { return b.pulled[p] == b.donor }

// pulledFrom says whether the donor's partition is here, and begins to take it if not.
func (b *boot) pulledFrom(p *partition) bool {
	if b.hasPulled(p) {
		return true
	}
	b.repair.startTransfer(b.donor, p, !b.hasReplicas)
	return false
}

// forceFullSync makes a node that has kept its memory pull everything in full: what it has is not enough to tell what it lacks. What members told it earlier it forgets:
// they may have removed incarnations since that they named then (see namedBy).
func (b *boot) forceFullSync() {
	if !b.hasReplicas {
		return
	}
	b.hasReplicas = false
	b.pulled, b.syncPlan = map[*partition]clock.Actor{}, syncPlan{}
	b.repair.forgetTransfers(func(*transfer) bool { return true })
	for _, p := range b.everyPartition() {
		p.update((*replica.Replica).ForgetMembers)
	}
}
