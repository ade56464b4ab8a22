package rest

// A response may have the hash and size of a value in place of the value. Clients from before
// content tables would take that for an empty value, and might write it back, so they get an error.
// They are recognized by the default User-Agent of net/http, which later clients replace. Other
// programs, such as curl, therefore need no special header.

import (
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/valueio"
	"github.com/kvnode/kvnode/kv"
)

var errOlderClient = reword.As("value too large: the answer would omit a value of a content table, and this client would take it "+
	"for an empty one: upgrade the client or, in a Go client of your own, set a User-Agent", kv.ErrValueTooLarge)

func isOlderClient(r *http.Request) bool { return strings.HasPrefix(r.UserAgent(), "Go-http-client/") }

func isOmitted(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) }

// checkOmitted fails if the client would misread an entry.
func checkOmitted(r *http.Request, e kv.Entry) error {
	omits := valueio.IsOmitted(e.Value, e.Content) || slices.ContainsFunc(e.Siblings, isOmitted) || e.Base != nil && isOmitted(*e.Base)
	if omits && isOlderClient(r) {
		return errOlderClient
	}
	return nil
}

func checkOmittedInConflict(r *http.Request, c kv.Conflict) error {
	return checkOmitted(r, kv.Entry{Value: c.Value, Content: c.Content, Siblings: c.Versions, Base: c.Base})
}

// checkOmittedPrevious refuses a write that asks for previous values which the client might misread.
// After the write it would be too late.
func (s *Server) checkOmittedPrevious(r *http.Request) error {
	previous, _ := boolParam(r, "previous") // the handler reports a bad value
	if previous && isOlderClient(r) && s.gateway.IsContentTable(r.PathValue("table")) {
		return errOlderClient
	}
	return nil
}

// checkOmittedResolved is checkOmittedPrevious for the versions that resolving a conflict replaces.
func checkOmittedResolved(w *responseWriter, r *http.Request, id string) error {
	if !isOlderClient(r) {
		return nil
	}
	c, _ := w.store().Conflict(r.Context(), id) // Resolve reports the error
	return checkOmittedInConflict(r, c)
}

// writeEntry responds with one entry. An older client gets the value again in its only sibling, as
// it does from other tables.
func writeEntry(w *responseWriter, r *http.Request, e kv.Entry) error {
	if len(e.Siblings) == 1 && isOmitted(e.Siblings[0]) && isOlderClient(r) {
		e.Siblings[0].Value = e.Value
	}
	if err := checkOmitted(r, e); err != nil {
		return err
	}
	j := entryJSONFor(r, e)
	sendValueOnce(w, r, &j)
	if namesHeldValue(r) {
		w.vary(headerPrefer)
		w.vary(headerHave)
	}
	if prefers(r, preferPatches) {
		defer w.server.config.Memory.Release(sendPatches(r.Context(), w, r, &j, heldValueOf(r)))
	}
	if entryBytes(e) <= smallJSONBytes {
		return writeSmallJSON(w, j)
	}
	return writeJSON(w, j)
}
