package httpserver

// A put or delete of one key may carry its base, the value that its client read; see kv.WithBase.
// The base comes first in the body, and the header Kvnode-Base-Length says where it ends. A proxy
// passes both on unchanged, so only the node that applies the write takes the body apart.

import (
	"fmt"
	"io"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var errBaseNeedsContext = fmt.Errorf("%w: %s needs the context of the read that returned the base: send it as %s", rest.ErrBadRequest, httpwire.HeaderBaseLength, httpwire.HeaderContext)

// takeBase reads the base of a write, if it has one. It returns a request whose body is the
// remainder, and the base or nil. Lengths are checked before any memory is taken: a
// remainder that is announced to exceed maxRest fails with an error that wraps tooLarge.
func takeBase(w *responseWriter, r *http.Request, maxRest int64, tooLarge error) (*http.Request, *[]byte, error) {
	if r.Header[httpwire.HeaderBaseLength] == nil {
		return r, nil, nil
	}
	length, err := baseLengthOf(r)
	switch {
	case err != nil:
		return nil, nil, err
	case r.ContentLength-length > maxRest:
		return nil, nil, fmt.Errorf("%w: got %d bytes after the base", tooLarge, r.ContentLength-length)
	}
	base, err := w.readAll(io.LimitReader(clientBody{r.Body}, length), length)
	switch {
	case err != nil:
		return nil, nil, err
	case int64(len(base)) < length:
		return nil, nil, shortBody(length, int64(len(base)))
	}
	rest := r.WithContext(r.Context()) // a copy, because the fast path reuses its request
	rest.Body = io.NopCloser(r.Body)   // makes readBody copy the value, which would otherwise pin the base
	if r.ContentLength > 0 {
		rest.ContentLength -= length
	}
	return rest, &base, nil
}

func baseLengthOf(r *http.Request) (int64, error) {
	c, err := conditionOf(r)
	if err != nil {
		return 0, err
	}
	length, err := uintHeader(r, httpwire.HeaderBaseLength)
	switch {
	case err != nil:
		return 0, err
	case c.context == "" && !c.isMatch:
		return 0, errBaseNeedsContext
	case length > kv.MaxValueBytes:
		return 0, fmt.Errorf("%w: the base has %d bytes", kv.ErrValueTooLarge, length)
	case r.ContentLength >= 0 && length > r.ContentLength:
		return 0, shortBody(length, r.ContentLength)
	}
	return length, nil
}

func shortBody(length, got int64) error {
	return fmt.Errorf("%w: %s is %d, but the body has only %d bytes", rest.ErrBadRequest, httpwire.HeaderBaseLength, length, got)
}

// takeOnlyBase is takeBase for a delete, whose body has nothing after the base.
func takeOnlyBase(w *responseWriter, r *http.Request) (*[]byte, error) {
	r, base, err := takeBase(w, r, 0, errOnlyBase)
	if base == nil || r.ContentLength == 0 {
		return base, err
	}
	_, err = readBody(w, r, 0, errOnlyBase)
	return base, err
}

var errOnlyBase = fmt.Errorf("%w: the body of a delete is only its base", rest.ErrBadRequest)

// withBase sets the base that takeBase has returned, which may be nil.
func withBase(o kv.WriteOptions, base *[]byte) kv.WriteOptions {
	o.Base = base
	return o
}
