package engine

import (
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// checkResolved refuses a read-modify-write that would discard siblings which the handler has not
// resolved, if the table promises to keep every edit. Other tables allow it, because their programs
// may merge the siblings inside the update.
func (s *store) checkResolved(t *table, there kv.Entry, o kv.WriteOptions) error {
	switch {
	case o.AllowUnresolved, !tablerules.IsUnresolved(there), !s.keepsEveryEdit(s.current(t)):
		return nil
	case there.State == kv.Unavailable:
		return errUnavailable
	}
	return tablerules.RefuseUnresolved(there)
}

// keepsEveryEdit reports whether the table's users rely on its handler to keep the edits of all
// siblings.
func (s *store) keepsEveryEdit(t *table) bool {
	rec, ok := s.handler(t)
	return t.isThreeWay() || ok && rec.Plugin == tablerules.JSONMergeHandler
}
