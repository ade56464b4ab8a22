package rest

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/kv"
)

// ExplanationJSON is a kv.Explanation in JSON.
type ExplanationJSON struct {
	Entry   EntryJSON           `json:"entry"`
	Options kv.TableOptions     `json:"options"`
	Handler *kv.Handler         `json:"handler,omitempty"`
	Members []kv.MemberVersions `json:"members"`
}

// NewExplanationJSON encodes an explanation. It shares the entry's bytes.
func NewExplanationJSON(x kv.Explanation) ExplanationJSON {
	return ExplanationJSON{Entry: NewEntryJSON(x.Entry).OrAbsent(), Options: x.Options, Handler: x.Handler, Members: x.Members}
}

func (s *Server) explain(w *responseWriter, r *http.Request) error {
	if !r.URL.Query().Has("key") {
		return fmt.Errorf("%w: name the key in the query, as in ?key=anna", ErrBadRequest)
	}
	x, err := w.store().Explain(r.Context(), r.PathValue("table"), keyOf(r))
	if err != nil {
		return err
	}
	return writeJSON(w, NewExplanationJSON(x))
}

// Explain tells how a key stands at all members; see [kv.Explainer].
func (c *Client) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	var j ExplanationJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/explain"), query: url.Values{"key": {key}}}, &j); err != nil {
		return kv.Explanation{}, explainOlderNode(err, "it cannot explain")
	}
	e, err := j.Entry.Entry()
	return kv.Explanation{Entry: e, Options: j.Options, Handler: j.Handler, Members: j.Members}, err
}
