package httpserver

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// rulesJSON is the body of a request to check a configuration of json-merge.
type rulesJSON struct {
	HandlerConfig *string `json:"handler_config"`
}

// rulesCheckJSON is the response to it.
type rulesCheckJSON struct {
	Sampled  int                  `json:"sampled"`
	Warnings []mergerules.Warning `json:"warnings"`
}

// checkRules compares a configuration with a sample of a table. It is a scan, because its warnings name the
// members of documents. A table that is yet to be created counts as empty.
func (s *Server) checkRules(w *responseWriter, r *http.Request) error {
	var body rulesJSON
	if err := readJSON(w, r, httpwire.MaxHandlerBytes, false, &body); err != nil {
		return err
	}
	if body.HandlerConfig == nil || len(*body.HandlerConfig) > kv.MaxHandlerConfigBytes {
		return fmt.Errorf("%w: give handler_config, a string of at most %d bytes", rest.ErrBadRequest, kv.MaxHandlerConfigBytes)
	}
	sample, err := mergerules.ReadSample(w.store().Scan(r.Context(), r.PathValue("table"), mergerules.SampleQuery()))
	if err != nil && !errors.Is(err, kv.ErrNoTable) {
		return err
	}
	warnings := mergerules.Parse(*body.HandlerConfig).Check(sample)
	return writeJSON(w, rulesCheckJSON{Sampled: sample.NumDocuments, Warnings: append([]mergerules.Warning{}, warnings...)})
}
