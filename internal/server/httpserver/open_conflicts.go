package httpserver

import (
	"cmp"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// maxOpenConflicts is the default and the maximum size of a page of open conflicts.
const maxOpenConflicts = 1000

// openConflictsJSON is one page of a table's open conflicts.
type openConflictsJSON struct {
	Conflicts []openConflictJSON `json:"conflicts"`
	Next      string             `json:"next,omitempty"`
}

type openConflictJSON struct {
	httpwire.KeyJSON

	ID    string   `json:"id"`
	State kv.State `json:"state"`
	// Time is when the newest sibling was written.
	Time time.Time `json:"time"`
}

// scanConflicts finds open conflicts by reading the table, so it includes those that the journal has
// evicted.
func (s *Server) scanConflicts(w *responseWriter, r *http.Request) error {
	wanted, err := uintParam(r, "limit")
	onlyUndecided, undecidedErr := boolParam(r, "undecided")
	if err := cmp.Or(err, undecidedErr); err != nil {
		return err
	}
	table, err := w.store().Table(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	page := openConflictsJSON{Conflicts: []openConflictJSON{}}
	readsAll := w.user.Check(access.On(access.Read, table.Name)) == nil // others are not told the number of conflicts
	if readsAll && table.Conflicts == 0 {
		return writeJSON(w, page)
	}
	limit := int(min(cmp.Or(wanted, maxOpenConflicts), maxOpenConflicts))
	q := kv.Query{Deleted: true, AnyOrder: readsAll, After: r.URL.Query().Get("after")}
	var last string
	for e, err := range w.store().ScanReadable(r.Context(), table.Name, q) {
		if err != nil {
			return err
		}
		if e.Conflict != "" && len(page.Conflicts) == limit {
			page.Next = backend.Cursor(table.Name, q, last)
			break
		}
		if e.Conflict != "" && (!onlyUndecided || isUndecided(e.State)) {
			page.Conflicts = append(page.Conflicts, newOpenConflictJSON(e))
		}
		last = e.Key
	}
	return writeJSON(w, page)
}

func newOpenConflictJSON(e kv.Entry) openConflictJSON {
	newest := e.Siblings[len(e.Siblings)-1]
	return openConflictJSON{KeyJSON: httpwire.NewKeyJSON(e.Key), ID: e.Conflict, State: e.State, Time: newest.Stamp.Time().UTC()}
}
