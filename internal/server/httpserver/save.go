package httpserver

// A put of one key with the header Kvnode-Save is a save; see kv.Save. The server only passes the header on.

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/rest"
)

// saveOf returns the header Kvnode-Save of a request that has passed checkSave.
func saveOf(r *http.Request) caller.Save {
	if lines := r.Header[httpwire.HeaderSave]; len(lines) > 0 {
		return caller.Save(lines[0])
	}
	return caller.NoSave
}

func checkSave(r *http.Request, rt route) error {
	c, err := conditionOf(r)
	if err := cmp.Or(err, refuseRepeated(httpwire.HeaderSave, r.Header[httpwire.HeaderSave])); err != nil {
		return err
	}
	switch kind := saveOf(r); {
	case !rt.takesBase || r.Method != http.MethodPut:
		return fmt.Errorf("%w: %s is for puts of one key: leave it out", rest.ErrBadRequest, httpwire.HeaderSave)
	case kind != caller.AnySave && kind != caller.FirstSave:
		return fmt.Errorf("%w: the header %s is %s or %s, not %.40q", rest.ErrBadRequest, httpwire.HeaderSave, caller.AnySave, caller.FirstSave, kind)
	case r.Header[httpwire.HeaderIdempotencyKey] == nil:
		return fmt.Errorf("%w: %s needs an %s: make a new one for each edit", rest.ErrBadRequest, httpwire.HeaderSave, httpwire.HeaderIdempotencyKey)
	case c.context == "":
		return fmt.Errorf("%w: %s needs the context of a read: send it as %s", rest.ErrBadRequest, httpwire.HeaderSave, httpwire.HeaderContext)
	case kind == caller.FirstSave && r.Header[httpwire.HeaderRetry] != nil:
		return fmt.Errorf("%w: a repetition is not the first attempt: send '%s: %s' with %s", rest.ErrBadRequest, httpwire.HeaderSave, caller.AnySave, httpwire.HeaderRetry)
	}
	return nil
}
