package httpserver

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/rest"
)

// maySkipCheck reports whether the routes of a verb honor Kvnode-Skip-Check. Each writes only the table in its path.
func maySkipCheck(verb gateway.Verb) bool {
	return verb == gateway.Put || verb == gateway.Delete || verb == gateway.Undo
}

func checkSkipHeader(rt route, lines []string) error {
	switch {
	case !maySkipCheck(rt.verb):
		return fmt.Errorf("%w: %s is for puts, deletes and undos: leave it out", rest.ErrBadRequest, httpwire.HeaderSkipCheck)
	case !slices.Equal(lines, []string{"true"}):
		return fmt.Errorf("%w: %s can only be true: otherwise leave it out", rest.ErrBadRequest, httpwire.HeaderSkipCheck)
	}
	return nil
}

// skippingCheck exempts the requests that ask for it from the check of their table, or refuses them.
func skippingCheck(handle handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if r.Header[httpwire.HeaderSkipCheck] == nil {
			return handle(w, r)
		}
		ctx, err := w.store().SkippingCheck(r.Context(), r.PathValue("table"))
		if err != nil {
			return err
		}
		return handle(w, r.WithContext(ctx))
	}
}
