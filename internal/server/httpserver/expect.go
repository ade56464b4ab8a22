package httpserver

// A client that sends "Expect: 100-continue" waits with its body until the handler reads it. Rights,
// admission and the announced size are checked before that for every request. For such a client, so
// are the table and the options, which the store would otherwise check together with the body.

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// takesBodyForTable reports whether a verb may have a large body, and needs an existing table.
func takesBodyForTable(verb gateway.Verb) bool {
	return slices.Contains([]gateway.Verb{
		gateway.Put, gateway.Delete, gateway.Erase, gateway.Remove, gateway.GetMany, gateway.CallCommand, gateway.CallQuery, gateway.Transform, gateway.Settle,
	}, verb)
}

// checkingBeforeBody wraps the handler of such a verb. A read replica leaves the checks to its core.
func (s *Server) checkingBeforeBody(handle handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if w.body != nil && mayAwaitPermission(r) {
			if err := s.checkBeforeBody(w, r); err != nil {
				return err
			}
		}
		return handle(w, r)
	}
}

// mayAwaitPermission reports whether the client may be waiting with its body. In HTTP/2, net/http hides the
// header, and a large body waits for flow control anyway.
func mayAwaitPermission(r *http.Request) bool {
	return r.Header["Expect"] != nil || r.ProtoMajor == 2 && bufferedBytesOf(r) == streamWindowBytes
}

func (s *Server) checkBeforeBody(w *responseWriter, r *http.Request) error {
	_, optionsErr := optionsOf(r)
	_, conditionErr := conditionOf(r)
	_, previousErr := boolParam(r, "previous")
	if err := cmp.Or(optionsErr, conditionErr, previousErr); err != nil {
		return err
	}
	// To describe a table may take as long as to scan it, so only one that seems to be missing is looked up.
	table := r.PathValue("table")
	if s.gateway.IsContentTable(table) || s.node != nil && !s.node.SeemsToLack(table) {
		return nil
	}
	// The request's call options are not meant for this read.
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(r.Context(), kv.CallOptions{}), httpwire.ContinueTimeout)
	defer cancel()
	if _, err := w.store().Table(ctx, table); errors.Is(err, kv.ErrNoTable) {
		return err
	}
	return nil // the request itself will meet any other failure
}
