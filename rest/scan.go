package rest

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

// CountJSON says how many entries are selected, or were deleted.
type CountJSON struct {
	Count int `json:"count"`
}

// NextJSON is the last line of a page that another one follows.
type NextJSON struct {
	// Type is "next".
	Type string `json:"type"`
	Next string `json:"next"`
}

// match streams the selected entries in any order, and scan in that of their keys.
func (s *Server) match(w *responseWriter, r *http.Request) error { return s.page(w, r, true) }
func (s *Server) scan(w *responseWriter, r *http.Request) error  { return s.page(w, r, false) }

func (s *Server) page(w *responseWriter, r *http.Request, anyOrder bool) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	q.AnyOrder = anyOrder
	stream := newEntryStream(w, r)
	return stream.end(w.store().Page(r.Context(), r.PathValue("table"), q, func(e kv.Entry) error { return stream.add(e, withoutSoleSibling(entryJSONFor(r, e))) }))
}

func (s *Server) count(w *responseWriter, r *http.Request) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	n, err := w.store().Count(r.Context(), r.PathValue("table"), q)
	if err != nil {
		return err
	}
	return writeJSON(w, CountJSON{Count: n})
}

// getEntries streams an entry for each key of the body.
func (s *Server) getEntries(w *responseWriter, r *http.Request) error {
	siblings, err := boolParam(r, "siblings")
	if err != nil {
		return err
	}
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	entries, err := w.store().GetMany(r.Context(), r.PathValue("table"), keys)
	stream := newEntryStream(w, r)
	for i := 0; err == nil && i < len(entries); i++ {
		j := entryJSONFor(r, entries[i]).OrAbsent()
		if !siblings {
			j = withoutSoleSibling(j)
		}
		err = stream.add(entries[i], j)
	}
	return stream.end("", err)
}

func (s *Server) deleteMatching(w *responseWriter, r *http.Request) error {
	if err := refuseEmptyParams(r, "json_key", "value"); err != nil { // it would delete more than was meant
		return err
	}
	opts, err := optionsOf(r)
	if err != nil {
		return err
	}
	p := patternOf(r)
	p.Key = r.URL.Query().Get("key") // none does not stand for all here
	if query := r.URL.Query(); query.Has("prefix") {
		if query.Get("prefix") == "" || query.Has("key") {
			return fmt.Errorf("%w: give either key or a prefix that is not empty; key=* deletes all keys", ErrBadRequest)
		}
		p.Key = PrefixGlob(query.Get("prefix"))
	}
	n, err := w.store().DeleteMatching(r.Context(), r.PathValue("table"), p, opts...)
	if err != nil {
		return err
	}
	return writeJSON(w, CountJSON{Count: n})
}
