package httpserver

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

var errTooManyCallKeys = fmt.Errorf("%w: name at most %d keys", kv.ErrBadCall, kv.MaxCallKeys)

func (s *Server) callCommand(w *responseWriter, r *http.Request) error {
	ack, err := ackParam(r)
	if err != nil {
		return err
	}
	call, err := readFunctionCall(w, r)
	if err != nil {
		return err
	}
	result, err := w.store().CallCommand(r.Context(), r.PathValue("table"), call, kv.WriteOptions{Ack: ack})
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewFunctionResultJSON(result))
}

func (s *Server) callQuery(w *responseWriter, r *http.Request) error {
	call, err := readFunctionCall(w, r)
	if err != nil {
		return err
	}
	result, err := w.store().CallQuery(r.Context(), r.PathValue("table"), call)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewFunctionResultJSON(result))
}

func readFunctionCall(w *responseWriter, r *http.Request) (kv.FunctionCall, error) {
	var body httpwire.FunctionCallJSON
	if err := readCallBody(w, r, &body); err != nil {
		return kv.FunctionCall{}, err
	}
	return body.Call()
}

// readCallBody decodes a body that has the argument of a function.
func readCallBody(w *responseWriter, r *http.Request, v any) error {
	if r.ContentLength > httpwire.MaxCallBodyBytes { // readBatch would advise sending batches
		return fmt.Errorf("%w: the body has %d bytes: send an argument of at most 1 MiB", kv.ErrBadCall, r.ContentLength)
	}
	return readBatch(w, r, httpwire.MaxCallBodyBytes, errTooManyCallKeys, v)
}
