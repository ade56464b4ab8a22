package follower

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// publish puts the complete drafts into the next snapshot. It holds back all strong tables while one
// of their copies cannot be replaced, because the others would be at a later version.
func (m *Machine) publish(now time.Duration) {
	c := m.conn
	holdsStrong := m.state.hasTable(func(t *table) bool { return t.hasCopy() && t.isStrong() && !c.drafts[t.name].isComplete() })
	if !holdsStrong {
		m.state.position, m.state.strongClock = later(m.state.position, c.strong.Position), c.strongClock
	}
	for name, d := range c.drafts {
		old := m.state.tables[name]
		switch {
		case !d.isComplete(), holdsStrong && (d.isStrong() || old.isStrong()):
		case d.phase == absent:
			m.setAside(old, d)
			m.setTable(name, nil)
			delete(c.drafts, name)
		case d.isChanged || old.fed.sync != c.answered.id:
			m.publishDraft(now, old, d)
		}
	}
}

// later returns the position that a core has reported, unless that is unknown or behind. A core may
// be behind while the replica has no copy of a strong table.
func later(known, reported feed.Position) feed.Position {
	if reported == (feed.Position{}) || reported.History == known.History && reported.Version < known.Version {
		return known
	}
	return reported
}

func (m *Machine) publishDraft(now time.Duration, old *table, d *draft) {
	c := m.conn
	t := &table{
		name: old.name, options: d.options, traits: kinds.TraitsOf(&d.options), indexes: d.indexes,
		id: d.id, rows: old.rows, token: d.token, sync: c.answered.id, freshAt: c.answered.sentAt, access: d.access,
	}
	t.heldFor = d.updateHeldDeletes(now, old)
	if d.isChanged {
		d.rows.setIndexes(d.indexes) // only now, so that a broken connection cannot waste a long build
		t.rows = d.rows.clone()
	}
	if d.isStrong() {
		t.freshAt = c.strongFreshAt
	}
	t.fed = coverage{t.sync, t.freshAt}
	shown := t.rows.awaited.limit(t.fed)
	t.sync, t.freshAt = shown.sync, shown.freshAt
	if d.isFullCopy {
		m.emit(Event{Kind: FullCopy, Core: c.name, Table: t.name})
		m.lastFullCopy = kv.FullCopy{
			Table: t.name, Finished: m.cfg.Started.Add(now), Duration: now - d.copyStart,
			Keys: uint64(t.rows.tree.Len()), Bytes: uint64(t.rows.bytes),
		}
	} else {
		t.freshAt = max(t.freshAt, old.freshAt)
	}
	if m.device != nil {
		t.origin = cmp.Or(c.cluster.Lineage.Origins...)
		t.followed = followedIn(t, c.followed)
		if d.access.SpacesPaused && old.hasCopy() {
			t.followed = followedInPause(t.followed, old.followed)
			t.freshAt = min(t.freshAt, old.freshAt)
		}
		m.setAside(old, d)
		m.renewEpochs(old, d)
		m.device.adopt(t, old, d)
	}
	d.isFullCopy, d.isChanged, d.writtenBytes = false, false, 0
	m.setTable(t.name, t)
}

// setTable changes a table of the next snapshot, or removes it if t is nil.
func (m *Machine) setTable(name string, t *table) {
	if !m.ownsTables {
		tables := make(map[string]*table, len(m.state.tables))
		maps.Copy(tables, m.state.tables)
		m.state.tables, m.ownsTables = tables, true
	}
	if m.device != nil && (t == nil || t.status != copying) {
		delete(m.device.unfinished, name)
	}
	if t == nil {
		delete(m.state.tables, name)
		return
	}
	m.state.tables[name] = t
}

// limitMemory gives up tables until the rest fit into Config.MaxBytes. It starts with the largest, but
// first copies go before published ones, so that a new table does not evict one that is in use.
func (m *Machine) limitMemory() {
	var total int64
	for _, t := range m.state.tables {
		total += m.bytesOf(t)
	}
	if total <= m.cfg.MaxBytes {
		return
	}
	for _, t := range slices.SortedFunc(maps.Values(m.state.tables), func(a, b *table) int {
		return cmp.Or(trueFirst(!a.hasCopy(), !b.hasCopy()), cmp.Compare(m.bytesOf(b), m.bytesOf(a)), cmp.Compare(a.name, b.name))
	}) {
		if bytes := m.bytesOf(t); bytes > 0 && total > m.cfg.MaxBytes {
			total -= bytes
			t = &table{name: t.name, status: tooLarge, id: t.id, options: t.options, traits: t.traits}
			m.giveUp(t)
			m.emit(Event{Kind: TooLarge, Core: m.conn.name, Table: t.name, Err: m.state.refusal(t)})
		}
	}
}

func (m *Machine) bytesOf(t *table) int64 { return t.rows.bytes + m.conn.drafts[t.name].privateBytes() }

// trueFirst is a comparison that sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// maybeStart notes the first time at which every selected table that exists has been copied.
func (m *Machine) maybeStart() {
	if m.state.hasStarted || m.conn.answered.id == 0 || m.state.hasTable(func(t *table) bool { return t.status == copying }) {
		return
	}
	m.state.hasStarted = true
	m.emit(Event{Kind: Started, Core: m.conn.name})
}
