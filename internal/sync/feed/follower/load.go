package follower

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// maxDowntime limits how far a wrong wall clock can advance headRecord.Age at one start.
const maxDowntime = 10 * 365 * 24 * time.Hour

// loadedSync is the ID of the sync that a loaded copy covers.
const loadedSync = 1

// contents is the decoded records of a copy.
type contents struct {
	head      headRecord
	tables    map[string]tableRecord
	drafts    map[string]draftRecord
	confirmed []push.Delivery
	aside     []*lost.Entry
	segments  map[uint64]*loadedSegment
	// inventory lists every record, so that the first commit deletes those that are not used.
	inventory inventory
}

type loadedSegment struct {
	rows    rows
	deleted []string
}

func newContents() *contents {
	return &contents{
		tables: map[string]tableRecord{}, drafts: map[string]draftRecord{}, segments: map[uint64]*loadedSegment{}, inventory: newInventory(),
	}
}

// Load gives a new device its stored copy. If that is damaged, the device starts without one.
func (m *Machine) Load(storage Storage) {
	m.device.hidden = loadHidden(storage)
	c, isEmpty := newContents(), true
	err := storage.Load(func(key, value []byte) error {
		isEmpty = false
		return c.add(key, value)
	})
	if err == nil && !isEmpty && c.head.Format != recordsFormat {
		err = fmt.Errorf("it has format %d instead of %d", c.head.Format, recordsFormat)
	}
	switch {
	case err != nil:
		m.device.saver.mustClear = true
		m.emit(Event{Kind: StorageFailed, Err: fmt.Errorf("the stored copy cannot be read, and will be fetched again: %w", err)})
	case !isEmpty:
		m.restore(c)
	}
}

func (c *contents) add(key, value []byte) error {
	if len(key) == 0 {
		return errBadRecord
	}
	switch key[0] {
	case rowPrefix:
		return c.addRow(key[1:], value)
	case headPrefix:
		return json.Unmarshal(value, &c.head)
	case tablePrefix:
		c.inventory.records[string(key)] = nil
		return decodeInto(c.tables, key[1:], value)
	case draftPrefix:
		c.inventory.records[string(key)] = nil
		return decodeInto(c.drafts, key[1:], value)
	case asidePrefix:
		e := new(lost.Entry)
		c.inventory.records[string(key)] = e
		c.aside = append(c.aside, e)
		return json.Unmarshal(value, e)
	case confirmedPrefix:
		d, err := parseConfirmed(key[1:])
		c.confirmed = append(c.confirmed, d)
		return err
	}
	return errBadRecord
}

func decodeInto[T any](records map[string]T, name, value []byte) error {
	var record T
	err := json.Unmarshal(value, &record)
	records[string(name)] = record
	return err
}

func (c *contents) addRow(key, value []byte) error {
	if len(key) < segmentBytes {
		return errBadRecord
	}
	name := string(key[segmentBytes:])
	r, err := decodeRow(name, value)
	if err != nil {
		return err
	}
	id := binary.BigEndian.Uint64(key)
	s := c.segment(id)
	c.inventory.segments[id] = true
	if r != nil {
		s.rows.set(name, r)
	} else {
		s.deleted = append(s.deleted, name)
	}
	return nil
}

func (c *contents) segment(id uint64) *loadedSegment {
	if c.segments[id] == nil {
		c.segments[id] = &loadedSegment{rows: newRows()}
	}
	return c.segments[id]
}

func (m *Machine) restore(c *contents) {
	d := m.device
	m.restoreHead(&c.head)
	m.state.aside, m.state.numOmitted = c.aside, c.head.Omitted
	for name, r := range c.tables {
		if m.state.selection.Has(name) || r.Status == local {
			m.setTable(name, c.table(name, r, d.saver.origin))
		}
	}
	for name, r := range c.drafts {
		if t := m.state.tables[name]; t != nil && !r.IsStrong && (!r.IsDelta || t.hasCopy()) {
			d.unfinished[name] = c.draft(r, t)
		}
	}
	for id := range c.segments {
		d.saver.lastSegment = max(d.saver.lastSegment, id)
	}
	for _, delivery := range c.confirmed {
		d.deliveries.addConfirmed(delivery)
	}
	d.saver.stored, d.saver.written, d.saver.savedSync = m.state, c.inventory, m.state.answered.id
	if m.state.hasStarted {
		m.emit(Event{Kind: Started})
	}
}

func (m *Machine) restoreHead(h *headRecord) {
	s := &m.state
	// It is negative if this process has stored the record.
	downtime := min(max(m.cfg.Started.Sub(time.UnixMicro(h.Wall)), -m.device.saver.loadedAt), maxDowntime)
	origin := h.Age + downtime
	m.device.saver.origin = origin
	s.eventualClock, s.strongClock = clockFrom(h.ClusterTime, downtime), clockFrom(h.StrongTime, downtime)
	s.position, s.hasStarted = feed.Position{History: h.History, Version: h.Version}, h.HasStarted
	if h.SyncedAt != nil {
		m.lastSync, s.answered = loadedSync, syncRequest{id: loadedSync, sentAt: timeAt(h.SyncedAt, origin)}
	}
	_ = m.Select(h.Added)         // if there are too many, the program selects again those that it needs
	_ = m.setPrefixes(h.Prefixes) // likewise
	for s.numAnnounced < len(s.selection) && slices.Contains(h.Announced, s.selection[s.numAnnounced]) {
		s.numAnnounced++
	}
	s.Cluster = h.Cluster.cluster()
}

func (r *clusterRecord) cluster() *feed.Cluster {
	if r == nil {
		return nil
	}
	lineage := feed.Lineage{Origins: r.Origins, RestoredAt: r.RestoredAt, Ancestors: r.Ancestors, AcceptedAt: r.AcceptedAt}
	c := &feed.Cluster{Name: r.Name, Self: r.Self, Lineage: lineage}
	for _, name := range r.Members {
		c.Cores = append(c.Cores, feed.Core{Name: name})
	}
	return c
}

// clockFrom returns a clock that has kept running since a reading, which is 0 for one that was never set.
func clockFrom(reading int64, downtime time.Duration) coreClock {
	if reading == 0 {
		return coreClock{}
	}
	return coreClock{offset: reading + downtime.Microseconds()}
}

func (c *contents) table(name string, r tableRecord, origin time.Duration) *table {
	t := &table{name: name, status: r.Status, id: r.ID, options: r.Options, traits: kinds.TraitsOf(&r.Options), indexes: r.Indexes, access: r.Access.AsAccess()}
	if t.hasCopy() {
		t.rows, t.segment = c.segment(r.Segment).rows, &segment{id: r.Segment, unsaved: keySet{}}
		t.token, t.sync, t.freshAt = string(r.Token), loadedSync, timeAt(r.FreshAt, origin)
		t.fed, t.origin = coverage{t.sync, t.freshAt}, r.Origin
		t.followed = r.Followed
		t.rows.setIndexes(t.indexes)
	}
	return t
}

func (c *contents) draft(r draftRecord, old *table) *draft {
	loaded := c.segment(r.Segment)
	d := &draft{id: r.ID, rows: loaded.rows, writtenBytes: loaded.rows.bytes}
	if r.IsDelta {
		d.rows, d.changed, d.writtenBytes = old.rows.clone(), keySet{}, 0
		ordered.ScanMap(loaded.rows.tree, func(key string, r *row) bool {
			d.set(key, r)
			return true
		})
		for _, key := range loaded.deleted {
			d.set(key, nil)
		}
	}
	d.segment = &segment{id: r.Segment, unsaved: keySet{}}
	return d
}
