package follower

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/feed"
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
		if err := m.applyAnswer(f.Answered); err != nil {
			return err
		}
	}
	m.publish(now)
	m.limitMemory()
	m.assessCore(now)
	m.maybeStart()
	return nil
}

func checkFirstFrame(f *feed.Frame) error {
	if f.Feed == "" || f.Cluster == nil {
		return fmt.Errorf("%w: the first frame lacks the feed's ID or the cluster", feed.ErrMalformed)
	}
	return nil
}

func (m *Machine) applyHeader(now time.Duration, f *feed.Frame) error {
	c := m.conn
	if c.feed == "" {
		if err := checkFirstFrame(f); err != nil {
			return err
		}
		c.feed = f.Feed
	}
	if f.Cluster != nil {
		c.cluster = f.Cluster
	}
	if f.ShouldMove {
		m.considerMove(now)
	}
	if !f.Time.IsZero() {
		m.state.eventualClock = m.state.eventualClock.adjusted(now, f.Time)
	}
	if f.Strong != nil {
		c.strong, c.strongClock = *f.Strong, c.strongClock.adjusted(now, f.Strong.Time)
	}
	return nil
}

func (m *Machine) applySection(now time.Duration, s *feed.Section) error {
	c, old := m.conn, m.state.tables[s.Table]
	if s.Kind == feed.FullCopy || s.Kind == feed.Absent || s.Kind == feed.Local {
		if err := m.checkReplacement(now, old); err != nil {
			return err
		}
	}
	switch s.Kind {
	case feed.Begin:
		c.drafts[s.Table] = newDraft(s)
		if !old.hasCopy() {
			m.setTable(s.Table, &table{name: s.Table, status: copying, id: s.ID, options: s.Options})
		}
	case feed.Absent:
		c.drafts[s.Table] = &draft{phase: absent}
	case feed.Forbidden:
		if m.giveUp(&table{name: s.Table, status: forbidden}); !m.state.selection.Has(s.Table) {
			c.drafts[s.Table].phase = absent // it was a local table, of which nothing more will be announced
		}
	case feed.Local:
		m.giveUp(&table{name: s.Table, status: local, id: s.ID, options: s.Options})
	case feed.Live, feed.Resume, feed.FullCopy, feed.CatchUp, feed.Synced, feed.Alter:
		d := c.drafts[s.Table]
		if d == nil {
			return outOfOrder(s)
		}
		c.note(now, s)
		return d.apply(s, old, m.lastSync+1)
	}
	return nil
}

// note records what the next sync needs to know about a section of a draft.
func (c *connection) note(now time.Duration, s *feed.Section) {
	c.wantsSync = c.wantsSync || s.Kind == feed.Synced
	if s.Kind == feed.Live {
		c.changes += uint64(len(s.Entries))
	}
	if s.Kind == feed.FullCopy {
		c.drafts[s.Table].copyStart = now
	}
}

// giveUp drops the copy of a table at once, and ignores its sections until it is announced again.
func (m *Machine) giveUp(t *table) {
	m.conn.drafts[t.name] = &draft{phase: ignored}
	m.setTable(t.name, t)
}

func (m *Machine) applyAnswer(id uint64) error {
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
		// Only an earlier core has announced it. Removing a local table deletes its keys.
		if !t.hasCopy() && c.drafts[name] == nil && (t.status != local || m.isMajority(c.cluster)) {
			m.setTable(name, nil)
		}
	}
	return nil
}
