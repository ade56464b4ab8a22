package follower

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// applyFrame applies a frame of the connection, and publishes the result. An error ends the
// connection.
func (m *Machine) applyFrame(now time.Duration, f *feed.Frame) error {
	if err := m.applyHeader(now, f); err != nil {
		return err
	}
	for i := range f.Sections {
		if err := m.applySection(now, &f.Sections[i]); err != nil {
			return err
		}
	}
	if f.Answered != 0 {
		if err := m.applyAnswer(now, f.Answered); err != nil {
			return err
		}
	}
	m.publish(now)
	m.limitMemory()
	m.assessCore(now)
	m.maybeStart()
	if m.device == nil || f.Answered == 0 {
		return nil
	}
	return m.confirm(now, f.Confirmed)
}

func checkFirstFrame(f *feed.Frame) error {
	if f.Feed == "" || f.Cluster == nil {
		return fmt.Errorf("%w: the first frame lacks the feed's ID or the cluster", feed.ErrMalformed)
	}
	return nil
}

func (m *Machine) applyHeader(now time.Duration, f *feed.Frame) error {
	c := m.conn
	if c.Feed == "" {
		if err := checkFirstFrame(f); err != nil {
			return err
		}
		c.Feed, c.AcceptsPatches = f.Feed, f.AcceptsPatches
	}
	if f.Cluster != nil {
		c.cluster = f.Cluster
	}
	if m.device != nil {
		if err := m.checkDeviceCore(f); err != nil {
			return err
		}
	} else if f.ShouldMove {
		m.considerMove(now)
	}
	if !f.Time.IsZero() {
		c.time, m.state.eventualClock = f.Time, m.state.eventualClock.adjusted(now, f.Time)
	}
	if f.Strong != nil {
		c.strong, c.strongClock = *f.Strong, c.strongClock.adjusted(now, f.Strong.Time)
	}
	return nil
}

func (m *Machine) applySection(now time.Duration, s *feed.Section) error {
	c, old := m.conn, m.state.tables[s.Table]
	if err := m.checkSection(now, s, old); err != nil {
		return err
	}
	m.reportNoCopy(s, old)
	m.noteSendTime(s)
	old.addPausedSpaces(s)
	switch s.Kind {
	case feed.Begin:
		if c.drafts[s.Table].addsSpace(s) {
			return errMoreSpaces
		}
		c.drafts[s.Table] = newDraft(s)
		if !old.hasCopy() {
			m.setTable(s.Table, &table{name: s.Table, status: copying, id: s.ID, options: s.Options, traits: kinds.TraitsOf(&s.Options), access: s.Access})
		}
	case feed.Absent:
		c.drafts[s.Table] = &draft{phase: absent}
	case feed.Forbidden:
		m.giveUp(&table{name: s.Table, status: forbidden})
		if !m.state.selection.Has(s.Table) {
			c.drafts[s.Table].phase = absent // it was a local table, of which nothing more will be announced
		}
	case feed.Local:
		m.giveUp(&table{name: s.Table, status: local, id: s.ID, options: s.Options, traits: kinds.TraitsOf(&s.Options), indexes: s.Indexes})
	case feed.Forwarded:
		m.giveUp(&table{name: s.Table, status: forwarded, id: s.ID, options: s.Options, traits: kinds.TraitsOf(&s.Options)})
	case feed.Live, feed.Resume, feed.FullCopy, feed.CatchUp, feed.Synced, feed.Alter, feed.Compare, feed.Bucket, feed.Reports, feed.Identity, feed.Delivered:
		d := c.drafts[s.Table]
		if d == nil {
			return outOfOrder(s)
		}
		if err := m.expand(now, d, s); err != nil {
			return err
		}
		c.note(now, s)
		if m.device != nil {
			return m.applyOnDevice(d, s, old)
		}
		return d.apply(s, old, m.lastSync+1)
	}
	return nil
}

// checkSection refuses a section that would discard data, unless its core can be trusted with that.
func (m *Machine) checkSection(now time.Duration, s *feed.Section, old *table) error {
	isReplacement := s.Kind == feed.FullCopy || s.Kind == feed.Absent || s.Kind == feed.Local || s.Kind == feed.Forwarded
	switch {
	case old == nil, s.Kind == feed.Forbidden, m.device != nil: // a device has checked the core
	case old.status == local && (s.Kind != feed.Local || s.ID != old.id) && !m.mayDropLocalKeys(now):
		return m.refuseMinority(old)
	case isReplacement:
		return m.checkReplacement(now, old)
	}
	return nil
}

// reportNoCopy reports an absent or forbidden table that had a copy, or is selected by name.
func (m *Machine) reportNoCopy(s *feed.Section, old *table) {
	e := Event{Kind: NoCopy, Core: m.conn.name, Table: s.Table}
	switch {
	case !old.hasCopy() && !slices.Contains(m.cfg.Tables, s.Table):
		return
	case s.Kind == feed.Absent:
		e.Err = kv.ErrNoTable
	case s.Kind == feed.Forbidden:
		e.Err = m.state.refusal(&table{name: s.Table, status: forbidden})
	default:
		return
	}
	m.emit(e)
}

// note records what the next sync needs to know about a section of a draft.
func (c *connection) note(now time.Duration, s *feed.Section) {
	c.wantsSync = c.wantsSync || s.Kind == feed.Synced
	if s.Kind == feed.Live {
		c.changes += uint64(len(s.Entries))
	}
	if s.Kind == feed.FullCopy || s.Kind == feed.Compare {
		c.drafts[s.Table].copyStart = now
	}
}

// giveUp drops the copy of a table at once, and ignores its sections until it is announced again.
func (m *Machine) giveUp(t *table) {
	m.conn.drafts[t.name] = &draft{phase: ignored}
	m.setTable(t.name, t)
}

func (m *Machine) applyAnswer(now time.Duration, id uint64) error {
	c := m.conn
	if id != c.sent.id {
		return fmt.Errorf("%w: it answers sync %d instead of %d", feed.ErrMalformed, id, c.sent.id)
	}
	c.answered, c.strongFreshAt = c.sent, never
	if c.strong.Staleness < kv.MaxTTL {
		c.strongFreshAt = c.sent.sentAt - c.strong.Staleness
	}
	m.state.answered = c.answered
	m.state.numAnnounced = c.answered.numSelected
	for _, d := range c.drafts {
		d.maybeGoLive(id)
	}
	for name, t := range m.state.tables {
		switch {
		case t.hasCopy() || c.drafts[name] != nil:
		case t.status == local && !m.mayDropLocalKeys(now):
			return m.refuseMinority(t)
		default: // an earlier core has announced the table, but this one lacks it
			m.setTable(name, nil)
		}
	}
	return nil
}
