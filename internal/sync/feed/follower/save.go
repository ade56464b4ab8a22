package follower

// What a device stores, and when. records.go has the encoding.
//
// The rows of a copy are in a segment, which is a range of records. A catch-up has a segment of its own.
// If it began with no rows, that segment becomes the table's, and the old one is deleted. If it began
// with the published rows, its segment has only the differences, which are written into the table's when
// it is published. Either way a row is written at most twice, and only if the core has sent it.

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// idleSaveInterval is how often tokens and times are stored while nothing else changes.
	idleSaveInterval = 2 * time.Minute
	// saveRetryDelay is the time between attempts while the disk fails.
	saveRetryDelay = 5 * time.Second
	// spareUnsaved is how many more keys than twice its own a table may have unsaved before it is written
	// again. That bounds the memory of deleted keys while the disk fails.
	spareUnsaved = 4096
)

// segment is the stored form of some rows.
type segment struct {
	id uint64
	// unsaved has the keys whose records may differ from the rows.
	unsaved keySet
}

// saver knows what the storage has.
type saver struct {
	// stored is the last state that readers may see. Only its tokens and times may be ahead of the records.
	stored Snapshot
	// written is what may be on disk, and next what will be once the commit in progress has succeeded.
	written, next inventory
	lastSegment   uint64
	// mustClear says that the records could not be loaded. They stay until there is something to store.
	mustClear bool
	// origin is the device's age when the machine's clock read 0; see headRecord.Age.
	origin time.Duration
	// loadedAt is when the records were loaded. It is 0 except after Follower.Restart.
	loadedAt time.Duration

	// savedAt is the time of the last attempt, err its result, and savedSync the last answered sync that
	// the records reflect.
	savedAt   time.Duration
	err       error
	savedSync uint64
	mustFlush bool
}

// inventory lists records other than rows, and segments.
type inventory struct {
	// records maps each key to the *table, *segment or *lost.Entry that it describes, or to nil if that is in doubt.
	records  map[string]any
	segments map[uint64]bool
}

func newInventory() inventory {
	return inventory{records: map[string]any{}, segments: map[uint64]bool{}}
}

func newSaver() saver {
	return saver{stored: Snapshot{answered: syncRequest{sentAt: never}}, written: newInventory()}
}

func (s *saver) newSegment() *segment {
	s.lastSegment++
	return &segment{id: s.lastSegment, unsaved: keySet{}}
}

// adopt gives a table that is being published its segment. From then on the draft records differences.
func (d *device) adopt(t, old *table, from *draft) {
	if t.segment = from.segment; from.changed != nil {
		t.segment = old.segment
		maps.Copy(t.segment.unsaved, from.changed)
	}
	if len(t.segment.unsaved) > 2*t.rows.tree.Len()+spareUnsaved {
		t.segment = d.saver.newSegment()
		for _, key := range t.rows.tree.Keys() {
			t.segment.unsaved[key] = struct{}{}
		}
	}
	from.segment, from.changed = nil, keySet{}
}

// Flush makes Unsaved return the tokens and times too, if there is a copy.
func (m *Machine) Flush() {
	if m.device != nil {
		m.device.saver.mustFlush = m.state.hasStarted
	}
}

// Unsaved returns what a device has to commit, or nil. Call it after each input and before Drain, and
// pass the result of the commit to Saved at once. wall is the wall-clock time.
func (m *Machine) Unsaved(now time.Duration, wall time.Time) []Op {
	if m.device == nil || m.state.isClosed {
		return nil
	}
	switch s := &m.device.saver; {
	case s.mustFlush:
	case s.err != nil:
		if now-s.savedAt < saveRetryDelay {
			return nil
		}
	case !m.isChanged:
		return nil
	case !m.mustSave() && (now-s.savedAt < idleSaveInterval || s.savedSync == m.state.answered.id):
		s.stored = m.state
		return nil
	}
	return m.encodeChanges(now, wall)
}

// mustSave reports whether more than tokens and times has changed.
func (m *Machine) mustSave() bool {
	d, stored := m.device, &m.device.saver.stored
	if len(d.deliveries.unsaved) > 0 || len(stored.tables) != len(m.state.tables) ||
		stored.hasStarted != m.state.hasStarted || stored.numAnnounced != m.state.numAnnounced {
		return true
	}
	// Before the start, the prefixes go with the first rows. A commit of their own would delete the previous login's copy.
	hasNewPrefixes := m.state.hasStarted && !slices.Equal(stored.prefixes, m.state.prefixes)
	if hasNewPrefixes || !slices.Equal(stored.aside, m.state.aside) {
		return true
	}
	for _, unfinished := range d.unfinished {
		if len(unfinished.segment.unsaved) > 0 {
			return true
		}
	}
	return m.state.hasTable(func(t *table) bool { return !t.isStoredAs(stored.tables[t.name]) })
}

func (t *table) isStoredAs(stored *table) bool {
	return stored != nil && t.status == stored.status && t.id == stored.id && t.options == stored.options &&
		slices.Equal(t.indexes, stored.indexes) && t.access.Equal(stored.access) && areSameKeys(t.followed, stored.followed) &&
		t.segment == stored.segment && (t.segment == nil || len(t.segment.unsaved) == 0)
}

// commit collects the operations of one commit.
type commit struct {
	*saver

	ops []Op
}

// encodeChanges returns the operations that make the records equal the state, whether or not the commits
// since the last successful one have had an effect.
func (m *Machine) encodeChanges(now time.Duration, wall time.Time) []Op {
	d := m.device
	c := commit{saver: &d.saver}
	if c.next = newInventory(); c.mustClear {
		c.ops = append(c.ops, Op{Kind: DeletePrefix})
	}
	for _, name := range slices.Sorted(maps.Keys(m.state.tables)) {
		c.addTable(m.state.tables[name])
		if unfinished := d.unfinished[name]; unfinished != nil {
			c.addDraft(name, unfinished)
		}
	}
	for _, e := range m.state.aside {
		c.addRecord(asideKey(e), e, func() any { return e })
	}
	c.deleteUnused()
	for _, delivery := range d.deliveries.released {
		c.ops = append(c.ops, Op{Kind: Delete, Key: confirmedKey(delivery)})
	}
	for _, delivery := range d.deliveries.unsaved {
		c.ops = append(c.ops, Op{Kind: Set, Key: confirmedKey(delivery), Value: []byte{recordsFormat}})
	}
	return append(c.ops, Op{Kind: Set, Key: []byte{headPrefix}, Value: encodeRecord(m.head(now, wall))})
}

func (c *commit) addTable(t *table) {
	c.addRecord(string(tablePrefix)+t.name, t, func() any { return recordOf(t, c.origin) })
	if t.hasCopy() {
		c.addRows(t.segment, t.rows, false)
	}
}

func (c *commit) addDraft(name string, d *draft) {
	isDelta := d.changed != nil
	c.addRecord(string(draftPrefix)+name, d.segment, func() any {
		return draftRecord{ID: d.id, Segment: d.segment.id, IsDelta: isDelta, IsStrong: d.isStrong()}
	})
	c.addRows(d.segment, d.rows, isDelta)
}

func (c *commit) addRecord(key string, source any, record func() any) {
	if c.next.records[key] = source; c.written.records[key] != source {
		c.written.records[key] = nil
		c.ops = append(c.ops, Op{Kind: Set, Key: []byte(key), Value: encodeRecord(record())})
	}
}

func (c *commit) addRows(s *segment, from rows, keepsDeletes bool) {
	if len(s.unsaved) > 0 {
		c.written.segments[s.id] = true
	}
	if c.written.segments[s.id] {
		c.next.segments[s.id] = true
	}
	for _, key := range slices.Sorted(maps.Keys(s.unsaved)) {
		if r, _ := from.tree.Get(key); r != nil || keepsDeletes {
			c.ops = append(c.ops, Op{Kind: Set, Key: rowKey(s.id, key), Value: encodeRow(r)})
		} else {
			c.ops = append(c.ops, Op{Kind: Delete, Key: rowKey(s.id, key)})
		}
	}
}

func (c *commit) deleteUnused() {
	for _, key := range slices.Sorted(maps.Keys(c.written.records)) {
		if c.next.records[key] == nil {
			c.written.records[key] = nil
			c.ops = append(c.ops, Op{Kind: Delete, Key: []byte(key)})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.written.segments)) {
		if !c.next.segments[id] {
			c.ops = append(c.ops, Op{Kind: DeletePrefix, Key: rowKey(id, "")})
		}
	}
}

// Saved handles the result of committing what Unsaved has returned.
func (m *Machine) Saved(now time.Duration, err error) {
	d, s := m.device, &m.device.saver
	s.savedAt, s.mustFlush, m.isChanged = now, false, true
	if err != nil {
		err = fmt.Errorf("the copy cannot be stored, and is not updated: check the disk of the data directory: %w", err)
		if s.err == nil {
			m.emit(Event{Kind: StorageFailed, Err: err})
		}
		s.err = err
		return
	}
	d.touchStored(m.state.tables)
	for _, unfinished := range d.unfinished {
		unfinished.segment.unsaved = keySet{}
	}
	s.stored, s.written, s.mustClear, s.err, s.savedSync = m.state, s.next, false, nil, m.state.answered.id
	d.showConfirmed()
}

// touchStored notes how the tables that have just been stored differ from those before.
func (d *device) touchStored(tables map[string]*table) {
	before := d.saver.stored.tables
	for name, old := range before {
		if old.hasCopy() && !tables[name].hasCopy() {
			d.touch(name).isReplaced = true
		}
	}
	for name, t := range tables {
		switch old := before[name]; {
		case !t.hasCopy():
			continue
		case !old.hasCopy() || old.segment != t.segment:
			d.touch(name).isReplaced = true
		case len(t.segment.unsaved) > 0:
			d.touchUnsaved(t, old)
		default:
			continue
		}
		t.segment.unsaved = keySet{}
	}
}

// touchUnsaved leaves out the new keys that only await their entry, which a watch would report as deleted.
func (d *device) touchUnsaved(t, old *table) {
	touched := d.touch(t.name).keys
	for key := range t.segment.unsaved {
		if r := t.rows.get(key); r.note() == nil || r.hasValue() || old.rows.get(key).hasValue() {
			touched[key] = struct{}{}
		}
	}
}
