package continuous

import (
	"context"
	"strings"

	"github.com/kvnode/kvnode/internal/model/increment"
)

// merger adds some tables to a State. It reads the increments backwards, so the first occurrence of a key counts.
type merger struct {
	state        *State
	wants        func(table string) bool
	needsPlugins bool

	// newest says which tables exist.
	newest *entry
	// current gets the records that follow about, unless it is nil.
	current *table
	about   *increment.Table
	plugins sections
}

// readStream keeps the records before a bad file, which are as valid as those of a whole stream.
func (m *merger) readStream(ctx context.Context, from *stream) error {
	m.current, m.plugins = nil, nil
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
	if m.state.tables[name] == nil && m.newest.Summary.Position.Tables[name].ID == about.ID {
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
		if mayReadOlder := !m.about.IsWhole || m.state.selection.SkipsDamaged; mayReadOlder {
			t.seen[string(r.Entry.Key)] = true
		}
		return m.state.keep(&t.entries, r)
	}
	return nil
}
