package rest

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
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

func (s *Server) scanner() (kv.Scanner, error) {
	store, ok := s.store.(kv.Scanner)
	if !ok {
		return nil, errLacksVerb
	}
	return store, nil
}

// match streams the selected entries in any order, and scan in that of their keys.
func (s *Server) match(w *tracked, r *http.Request) error { return s.page(w, r, true) }
func (s *Server) scan(w *tracked, r *http.Request) error  { return s.page(w, r, false) }

func (s *Server) page(w *tracked, r *http.Request, anyOrder bool) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	q.AnyOrder = anyOrder
	stream := newEntryStream(w, r)
	return stream.end(s.eachOfPage(r, q, func(e kv.Entry) error { return stream.add(e, brief(shownTo(r, e))) }))
}

// eachOfPage asks Match where that is enough: every store has it.
func (s *Server) eachOfPage(r *http.Request, q kv.Query, take func(kv.Entry) error) (next string, err error) {
	if q != (kv.Query{Pattern: q.Pattern, AnyOrder: true}) || q.JSONKey != "" {
		store, err := s.scanner()
		if err != nil {
			return "", err
		}
		return backend.EachOfPage(r.Context(), store, r.PathValue("table"), q, take)
	}
	for e, err := range s.store.Match(r.Context(), r.PathValue("table"), q.Pattern) {
		if err == nil {
			err = take(e)
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

func (s *Server) count(w *tracked, r *http.Request) error {
	store, err := s.scanner()
	if err != nil {
		return err
	}
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	n, err := store.Count(r.Context(), r.PathValue("table"), q)
	if err != nil {
		return err
	}
	return writeJSON(w, CountJSON{Count: n})
}

// getEntries streams an entry for each key of the body.
func (s *Server) getEntries(w *tracked, r *http.Request) error {
	store, err := s.scanner()
	if err != nil {
		return err
	}
	siblings, err := boolParam(r, "siblings")
	if err != nil {
		return err
	}
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	entries, err := store.GetMany(r.Context(), r.PathValue("table"), keys)
	stream := newEntryStream(w, r)
	for i := 0; err == nil && i < len(entries); i++ {
		j := shownTo(r, entries[i]).OrAbsent()
		if !siblings {
			j = brief(j)
		}
		err = stream.add(entries[i], j)
	}
	return stream.end("", err)
}

func (s *Server) deleteMatching(w *tracked, r *http.Request) error {
	store, err := s.scanner()
	if err != nil {
		return err
	}
	if err := refuseEmptyParams(r, "json_key", "value"); err != nil { // it would delete more than was meant
		return err
	}
	opts, err := s.optionsOf(r)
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
	n, err := store.DeleteMatching(r.Context(), r.PathValue("table"), p, opts...)
	if err != nil {
		return err
	}
	return writeJSON(w, CountJSON{Count: n})
}
