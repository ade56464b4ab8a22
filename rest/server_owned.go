package rest

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/owned"
	"github.com/kvnode/kvnode/kv"
)

// handleOwnable calls the handler of a put or delete, with the claim of the header Kvnode-Owner.
func handleOwnable(handle func(*responseWriter, *http.Request) error) func(*responseWriter, *http.Request) error {
	return func(w *responseWriter, r *http.Request) error {
		if lines := r.Header[headerOwner]; lines != nil {
			claim, ok := owned.ParseClaim(lines[0])
			if !ok || len(lines) > 1 || hasParam(r, "value") {
				return fmt.Errorf("%w: %s is the name of one read replica, in a plain put or delete: see /v1/openapi.yaml", ErrBadRequest, headerOwner)
			}
			return handle(w, r.WithContext(owned.WithClaim(r.Context(), claim)))
		}
		err := handle(w, r)
		if errors.Is(err, kv.ErrNotOwner) && r.Header[headerProxied] != nil {
			return kv.ErrNotReady // the key may belong to the node that has forwarded the request
		}
		return err
	}
}
