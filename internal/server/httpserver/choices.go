package httpserver

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// choicesJSON is what a person can do about one overlap.
type choicesJSON struct {
	// Entry is the read of which each choice is an edit. It is absent if the key is.
	Entry   *httpwire.EntryJSON  `json:"entry,omitempty"`
	Choices []choiceJSON         `json:"choices"`
	Prose   *overlap.ProseAdvice `json:"prose,omitempty"`
}

// choiceJSON is an overlap.Choice. Its side is counted from 1.
type choiceJSON struct {
	httpwire.ValueJSON

	Side   int  `json:"side"`
	Delete bool `json:"delete,omitempty"`
}

// listChoices computes the value that a key would have if another side had won one overlap. It writes nothing:
// the client saves a choice like any other edit, so that it is merged with what is written meanwhile.
func (s *Server) listChoices(w *responseWriter, r *http.Request) error {
	number, err := uintParam(r, "overlap")
	if err != nil {
		return err
	}
	end, err := s.beginJournalRead(w, r)
	if err != nil {
		return err
	}
	defer end()
	c, err := w.store().Conflict(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	i := cmp.Or(number, 1) - 1
	if i >= uint64(len(c.Details)) {
		return fmt.Errorf("%w: the conflict has details of %d overlaps: give the number of one of them", rest.ErrBadRequest, len(c.Details))
	}
	table, err := w.store().Table(r.Context(), c.Table)
	if err != nil {
		return err
	}
	e, err := w.store().Get(r.Context(), c.Table, c.Key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	body := choicesJSON{Choices: []choiceJSON{}, Prose: overlap.AdviseProse(c, c.Details[i:i+1], table.Active)}
	if len(e.Siblings) > 1 && e.State != kv.Resolved { // the value is only the newest sibling, and a write would discard the others
		return writeJSON(w, body)
	}
	var current []byte
	if err == nil {
		e.Siblings, e.Base, e.New = nil, nil, false
		current, body.Entry = httpwire.OrEmpty(e.Value), new(httpwire.NewEntryJSON(e))
	}
	for _, choice := range overlap.Choices(c, c.Details[i], current) {
		body.Choices = append(body.Choices, choiceJSON{Side: choice.Side + 1, ValueJSON: httpwire.NewValueJSON(choice.Value), Delete: choice.Value == nil})
	}
	return writeJSON(w, body)
}
