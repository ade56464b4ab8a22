package httpserver

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// maxJournalReads bounds the requests that hold values from the journal. End users have as many again.
	maxJournalReads = 2
	// journalReadBytes is about the most that one of them loads.
	journalReadBytes = 32 << 20
)

// beginJournalRead waits for a request's turn, which lasts until its response has been written.
func (s *Server) beginJournalRead(w *responseWriter, r *http.Request) (end func(), err error) {
	turns, endOwn := s.journalReads, func() {}
	if w.user.IsEndUser() { // strangers who read slowly must not hold up an operator
		if endOwn, err = s.journalTurns.Take(r.Context(), w.user.Name()); err != nil {
			return nil, err
		}
		turns = s.endUserJournalReads
	}
	select {
	case turns <- struct{}{}:
	case <-r.Context().Done():
		endOwn()
		return nil, fmt.Errorf("wait for other reads of the journal: %w", r.Context().Err())
	}
	end = func() {
		<-turns
		endOwn()
	}
	if err := w.chargeAhead(journalReadBytes); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

func (s *Server) listConflicts(w *responseWriter, r *http.Request) error {
	opts, err := journalOptions(r)
	group, groupErr := groupParam(r)
	if err := cmp.Or(err, groupErr); err != nil {
		return err
	}
	isBrief := kv.GatherJournalOptions(opts...).Brief || group != anyGroup
	if !isBrief {
		end, err := s.beginJournalRead(w, r)
		if err != nil {
			return err
		}
		defer end()
	}
	conflicts, err := group.list(r.Context(), w.store(), opts)
	if err != nil {
		return err
	}
	body := httpwire.ConflictsJSON{Conflicts: make([]httpwire.ConflictJSON, len(conflicts))}
	for i, c := range conflicts {
		if isBrief { // not every store knows the option
			c = c.WithoutValues()
		}
		body.Conflicts[i] = httpwire.NewConflictJSON(c)
	}
	return writeJSON(w, body)
}

// maxLimit caps the parameter limit. The journal is never that long.
const maxLimit = 1 << 20

func journalOptions(r *http.Request) ([]kv.JournalOption, error) {
	open, openErr := boolParam(r, "open")
	overlaps, overlapsErr := boolParam(r, "overlaps")
	isBrief, briefErr := boolParam(r, "brief")
	limit, limitErr := uintParam(r, "limit")
	query := r.URL.Query()
	given := kv.JournalOptions{
		Table: query.Get("table"), Key: query.Get("key"), Before: query.Get("before"),
		Open: open, Overlaps: overlaps, Brief: isBrief, Limit: int(min(limit, maxLimit)),
	}
	return []kv.JournalOption{func(o *kv.JournalOptions) { *o = given }}, cmp.Or(openErr, overlapsErr, briefErr, limitErr)
}

func (s *Server) getConflict(w *responseWriter, r *http.Request) error {
	end, err := s.beginJournalRead(w, r)
	if err != nil {
		return err
	}
	defer end()
	conflict, err := w.store().Conflict(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewConflictJSON(conflict))
}

// resolveConflict ends a conflict by hand.
func (s *Server) resolveConflict(w *responseWriter, r *http.Request) error {
	// Authorize before the body takes memory. Resolve checks again once it has arrived.
	id, err := w.store().CheckResolve(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	var body httpwire.ResolutionJSON
	if err := readJSON(w, r, httpwire.MaxBatchBytes, false, &body); err != nil {
		return err
	}
	value, err := body.DecodeValue()
	if err != nil {
		return err
	}
	written, err := w.store().Resolve(r.Context(), id, kv.Resolution{Value: value, Pick: body.Pick, Delete: body.Delete})
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewWrittenJSON([]string{written.Previous[0].Key}, written, true))
}

// settle writes the resolved values of conflicts back to their keys.
func (s *Server) settle(w *responseWriter, r *http.Request) error {
	var body httpwire.SettleJSON
	if err := readJSON(w, r, httpwire.MaxBatchBytes, false, &body); err != nil {
		return err
	}
	if !body.All && body.Keys != nil && len(body.Keys) == 0 {
		if _, err := w.store().Table(r.Context(), r.PathValue("table")); err != nil {
			return err
		}
		return writeJSON(w, kv.Settlement{})
	}
	if body.All == (len(body.Keys) > 0) {
		return fmt.Errorf("%w: give either keys or all", rest.ErrBadRequest)
	}
	keys, err := httpwire.KeysOf(body.Keys)
	if err != nil {
		return err
	}
	settled, err := w.store().Settle(r.Context(), r.PathValue("table"), keys...)
	if err != nil {
		return err
	}
	return writeJSON(w, settled)
}

// replay runs a plugin again on recorded conflicts.
func (s *Server) replay(w *responseWriter, r *http.Request) error {
	var body httpwire.ReplayJSON
	if err := readJSON(w, r, httpwire.MaxHandlerBytes, false, &body); err != nil {
		return err
	}
	end, err := s.beginJournalRead(w, r)
	if err != nil {
		return err
	}
	defer end()
	replayed, err := w.store().Replay(r.Context(), kv.ReplayQuery(body))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewReplaysJSON(replayed))
}

// replayModule runs the module in the body on a table's recorded conflicts, without installing it.
func (s *Server) replayModule(w *responseWriter, r *http.Request) error {
	limit, err := uintParam(r, "limit")
	if err != nil {
		return err
	}
	module, err := readBody(w, r, kv.MaxModuleBytes, kv.ErrModuleTooLarge)
	if err != nil {
		return err
	}
	if module, err = httpwire.UnpackModuleWithin(module, w.reserve); err != nil {
		return err
	}
	if err := w.chargeAhead(journalReadBytes); err != nil {
		return err
	}
	replayed, err := w.store().ReplayModule(r.Context(), r.PathValue("table"), module, int(min(limit, maxLimit)))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewReplaysJSON(replayed))
}
