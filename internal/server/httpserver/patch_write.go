package httpserver

// The body of a put may be a patch (package patch). The server expands it before the store sees the write, so its ID, the
// schema and all limits apply to the whole value. The source is the value of the read that the write's context comes
// from, or else the key's current value. Both are read with the user's own rights.
//
// Whatever keeps a patch from being expanded, the answer is the same ErrBadPatch, and the store has not been asked to
// write. The client then sends the whole value with the same headers.

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var errPatchWithBase = fmt.Errorf("%w: a put with %s cannot be a patch: send the whole value", rest.ErrBadRequest, httpwire.HeaderBaseLength)

// readPatch is readValue for a body that is a patch.
func readPatch(w *responseWriter, r *http.Request, tooLarge error) (value []byte, base *[]byte, err error) {
	if r.Header[httpwire.HeaderBaseLength] != nil {
		return nil, nil, errPatchWithBase
	}
	p, err := readBody(w, r, kv.MaxValueBytes, tooLarge)
	if err != nil {
		return nil, nil, err
	}
	size, err := patch.ResultBytes(p)
	switch {
	case err != nil, w.server.gateway.IsContentTable(r.PathValue("table")): // whose values may have to be fetched
		return nil, nil, rest.ErrBadPatch
	case size > kv.MaxValueBytes:
		return nil, nil, fmt.Errorf("%w: the patch expands to %d bytes", tooLarge, size)
	}
	if err := w.checkAnnouncedBytes(size, false); err != nil {
		return nil, nil, err
	}
	if err := w.reserve(size); err != nil {
		return nil, nil, err
	}
	if err := w.chargeAhead(int64(size)); err != nil { // for the source, which is usually as large, and may be a copy
		return nil, nil, err
	}
	value, err = expandPatch(w, r, p, size)
	return value, nil, err
}

func expandPatch(w *responseWriter, r *http.Request, p []byte, size int) ([]byte, error) {
	// The write's own options do not concern these reads. An outdated value does no harm, since it fails the checksum.
	ctx := kv.WithCallOptions(r.Context(), kv.CallOptions{Local: true})
	table, key := r.PathValue("table"), keyOf(r)
	c, _ := conditionOf(r) // the write reports the error
	if source, err := w.store().ValueRead(ctx, table, key, c.context); err == nil && source != nil {
		if value, err := patch.Apply(source, p, size); err == nil {
			return value, nil
		}
	}
	if current, err := w.store().Get(ctx, table, key); err == nil {
		if value, err := patch.Apply(current.Value, p, size); err == nil {
			return value, nil
		}
	}
	return nil, rest.ErrBadPatch
}
