package httpserver

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) registerHistory() {
	const history = "/v1/tables/{table}/history"
	s.on("GET "+history, gateway.History, route{handle: withKeyParam(s.history), query: []string{"key", "after", "limit", "group", "changes"}})
	s.on("GET "+history+"/{id}", gateway.History, route{handle: withKeyParam(s.revision), query: []string{"key", "version", "before", "as_of"}})
	s.on("POST "+history+"/{id}/go-back", gateway.Undo, route{handle: withKeyParam(s.goBack), query: []string{"key", "before", "as_of"}, noBody: true})
	s.on("POST /v1/tables/{table}/restore-edit", gateway.Undo, route{handle: s.restoreEdit})
	s.on("POST "+history+"/{id}/undo", gateway.Undo, route{handle: withKeyParam(s.undo), query: []string{"key"}, noBody: true})
	s.on("POST /v1/tables/{table}/undo", gateway.Undo, route{
		handle: s.undoAll, query: []string{"user", "since", "prefix", "key", "group", "preview", "after"}, noBody: true,
	})
	s.on("GET /v1/tables/{table}/trash", gateway.History, route{handle: s.trash, selects: selectedByPrefix, query: []string{"prefix", "after", "limit"}})
	s.on("GET /v1/tables/{table}/edits", gateway.History, route{
		handle: s.edits, selects: selectsAll, query: []string{"after", httpwire.ParamWait, "limit"}, stream: true, awaitsCopy: true,
	})
}

func withKeyParam(handle handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if !r.URL.Query().Has("key") {
			return fmt.Errorf("%w: name the key in the query, as in ?key=anna", rest.ErrBadRequest)
		}
		return handle(w, r)
	}
}

func selectedByPrefix(r *http.Request) kv.Query { return kv.Query{Prefix: r.URL.Query().Get("prefix")} }

func selectsAll(*http.Request) kv.Query { return kv.Query{} }

func historyLimitParam(r *http.Request) (int, error) {
	limit, err := uintParam(r, "limit")
	if limit > kv.MaxHistoryLimit {
		return 0, fmt.Errorf("%w: limit is at most %d: get the rest with after", rest.ErrBadRequest, kv.MaxHistoryLimit)
	}
	return int(limit), err
}

func (s *Server) history(w *responseWriter, r *http.Request) (err error) {
	q := kv.HistoryQuery{After: r.URL.Query().Get("after")}
	if q.Limit, err = historyLimitParam(r); err != nil {
		return err
	}
	if q.Group, err = boolParam(r, "group"); err != nil {
		return err
	}
	if q.Changes, err = boolParam(r, "changes"); err != nil {
		return err
	}
	page, err := w.store().History(r.Context(), r.PathValue("table"), keyOf(r), q)
	if err != nil {
		return err
	}
	page.Edits, page.Missing = httpwire.OrEmpty(page.Edits), httpwire.OrEmpty(page.Missing)
	return writeJSON(w, page)
}

func (s *Server) revision(w *responseWriter, r *http.Request) error {
	revision, err := w.store().Revision(r.Context(), r.PathValue("table"), keyOf(r), r.PathValue("id"))
	if err != nil {
		return err
	}
	wantsVersion, badFlag := boolParam(r, "version")
	q, err := versionQuery(r)
	if err := cmp.Or(badFlag, err); err != nil {
		return err
	}
	var version []byte
	if wantsVersion {
		if version, err = w.store().Version(r.Context(), r.PathValue("table"), keyOf(r), q); err != nil {
			return err
		}
	}
	return writeJSON(w, httpwire.NewRevisionJSON(revision).WithVersion(version))
}

func versionQuery(r *http.Request) (kv.VersionQuery, error) {
	before, err := boolParam(r, "before")
	return kv.VersionQuery{ID: r.PathValue("id"), Before: before, AsOf: r.URL.Query().Get("as_of")}, err
}

func (s *Server) goBack(w *responseWriter, r *http.Request) error {
	q, err := versionQuery(r)
	if err != nil {
		return err
	}
	changed, err := w.store().GoBack(r.Context(), r.PathValue("table"), keyOf(r), q)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.ChangedJSON{Changed: changed})
}

func (s *Server) restoreEdit(w *responseWriter, r *http.Request) error {
	var body httpwire.ReportJSON
	if err := readJSON(w, r, httpwire.MaxSmallBytes+2*kv.MaxValueBytes, false, &body); err != nil {
		return err
	}
	reports, err := httpwire.ReportsJSON{Overlaps: []httpwire.ReportJSON{body}}.Reports()
	if err != nil {
		return asBadRequest(err)
	}
	report, table := reports[0], r.PathValue("table")
	if report.Table != "" && report.Table != table {
		return fmt.Errorf("%w: the report is of the table %.64q, so send it there", rest.ErrBadRequest, report.Table)
	}
	report.Table = table
	changed, err := w.store().RestoreEdit(r.Context(), report)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.ChangedJSON{Changed: changed})
}

func (s *Server) undo(w *responseWriter, r *http.Request) error {
	undone, err := w.store().Undo(r.Context(), r.PathValue("table"), keyOf(r), r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, undone)
}

func (s *Server) undoAll(w *responseWriter, r *http.Request) (err error) {
	query := r.URL.Query()
	q := kv.UndoQuery{User: query.Get("user"), Prefix: query.Get("prefix"), Key: keyOf(r), Group: query.Get("group"), After: query.Get("after")}
	if q.Preview, err = boolParam(r, "preview"); err != nil {
		return err
	}
	if query.Has("since") {
		if q.Since, err = time.Parse(time.RFC3339, query.Get("since")); err != nil {
			return fmt.Errorf("%w: since is not a time such as 2030-01-31T12:00:00Z", rest.ErrBadRequest)
		}
	}
	page, err := w.store().UndoAll(r.Context(), r.PathValue("table"), q)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewUndoPageJSON(page))
}

func (s *Server) trash(w *responseWriter, r *http.Request) error {
	limit, err := historyLimitParam(r)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	page, err := w.store().Trash(r.Context(), r.PathValue("table"), kv.TrashQuery{Prefix: query.Get("prefix"), After: query.Get("after"), Limit: limit})
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewTrashJSON(page))
}

func (s *Server) edits(w *responseWriter, r *http.Request) (err error) {
	q := kv.EditFeedQuery{After: r.URL.Query().Get("after")}
	if q.Limit, err = historyLimitParam(r); err != nil {
		return err
	}
	if q.Wait, err = editFeedWaitParam(r); err != nil {
		return err
	}
	page, err := w.store().Edits(r.Context(), r.PathValue("table"), q)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewEditFeedJSON(page))
}

// editFeedWaitParam takes a duration, or a number of seconds.
func editFeedWaitParam(r *http.Request) (time.Duration, error) {
	if !r.URL.Query().Has(httpwire.ParamWait) {
		return 0, nil
	}
	text := r.URL.Query().Get(httpwire.ParamWait)
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait < 0 || wait > kv.MaxEditFeedWait {
		return 0, fmt.Errorf("%w: wait is a duration such as 30s, of at most %v", rest.ErrBadRequest, kv.MaxEditFeedWait)
	}
	return wait, nil
}
