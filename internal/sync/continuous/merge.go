package continuous

import (
	"context"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// merger adds some tables to a State. It reads the increments backwards, so the first occurrence of a key counts.
type merger struct {
	state        *State
	wants        func(table string) bool
	needsPlugins bool

	// isNewest is set during the first increment, which says which tables exist.
	isNewest bool
	// current gets the records that follow about, unless it is nil.
	current *table
	about   *increment.Table
	plugins sections
}

func (m *merger) read(ctx context.Context, at *entry) error {
	g, expected := at.Generation, at.Changes.ID
	for e, err := range m.state.from.entriesDown(ctx, at.Number, g.After+1) {
		if err != nil {
			return err
		}
		if e.Changes.ID != expected { // two followers have raced at a service without conditional writes
			return &FileError{entryName(e.Number), damaged}
		}
		expected, m.isNewest = e.Previous, e.Number == at.Number
		if err := m.readStream(ctx, &e.Changes); err != nil {
			return err
		}
	}
	if g.Full != nil {
		m.isNewest = false
		if err := m.readStream(ctx, g.Full); err != nil {
			return err
		}
	}
	for name, t := range m.state.tables {
		if t.seen != nil {
			return fmt.Errorf("%w: it has only the changes of table %s", kv.ErrBadBackup, name)
		}
	}
	return nil
}

func (m *merger) readStream(ctx context.Context, from *stream) error {
	for r, err := range m.state.from.records(ctx, from) {
		switch {
		case err != nil:
		case r.Plugin != nil && m.needsPlugins:
			err = m.state.keep(&m.plugins, r)
		case r.Table != nil:
			m.endTable()
			m.beginTable(r.Table)
		case r.Summary != nil:
			m.endTable()
			m.endPlugins(r.Summary)
		case m.current != nil:
			err = m.add(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) endPlugins(s *increment.Summary) {
	if m.needsPlugins && s.HasPlugins {
		m.state.plugins, m.needsPlugins = m.plugins, false
	}
	m.plugins = nil
}

func (m *merger) beginTable(about *increment.Table) {
	name := about.Definition.Name
	if !m.wants(name) {
		return
	}
	if m.isNewest {
		m.state.tables[name] = &table{Table: *about, seen: map[string]bool{}}
	}
	if t := m.state.tables[name]; t != nil && t.ID == about.ID {
		m.current, m.about = t, about
		if n := len(t.histories); n == 0 || t.histories[n-1] != nil {
			t.histories = append(t.histories, nil)
		}
	}
}

func (m *merger) endTable() {
	if m.current != nil && m.about.IsWhole {
		m.current.seen = nil
	}
	m.current = nil
}

func (m *merger) add(r increment.Record) error {
	t, prefix := m.current, m.state.selection.Prefix
	t.horizon = max(t.horizon, r.Horizon)
	switch {
	case r.History != nil && m.about.HistoryID == t.HistoryID && prefix == "":
		return m.state.keep(&t.histories[len(t.histories)-1], r)
	case t.seen == nil:
		// A later increment has had all entries and marks.
	case r.Erasures != nil:
		m.state.erasures.add(r.Erasures)
	case r.Entry != nil && strings.HasPrefix(string(r.Entry.Key), prefix) && !t.seen[string(r.Entry.Key)]:
		if !m.about.IsWhole {
			t.seen[string(r.Entry.Key)] = true
		}
		return m.state.keep(&t.entries, r)
	}
	return nil
}
