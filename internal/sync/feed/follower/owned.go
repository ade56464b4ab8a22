package follower

import (
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
)

// OwnedTables lists the owned tables that have a copy.
func (s *Snapshot) OwnedTables() (all []owned.Table) {
	for _, t := range s.tables {
		if t.hasCopy() && t.traits.Has(kinds.OwnedKeys) {
			grace, _ := t.options.Owned.Duration() // the core has checked it
			all = append(all, owned.Table{Name: t.name, ID: t.id, Grace: grace})
		}
	}
	return all
}

// OwnedCopy returns a Reader of an owned table, however stale it is, or the zero Reader if there is
// no copy. The version is comparable, and changes whenever the copy does.
func (s *Snapshot) OwnedCopy(id owned.Table) (_ Reader, version any) {
	t := s.tables[id.Name]
	if !t.hasCopy() || t.id != id.ID {
		return Reader{}, nil
	}
	return Reader{table: t}, t.rows.tree
}

// IsSelected reports whether the selection includes a table.
func (s *Snapshot) IsSelected(name string) bool { return s.selection.Has(name) }
