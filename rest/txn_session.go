package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/kv"
)

const (
	sessionsPath = "/v1/txn/sessions"
	// maxSessionMillis is the greatest value of the parameter timeout_ms.
	maxSessionMillis = int64(gateway.MaxSessionTimeout / time.Millisecond)
	// abortTimeout is how long a client tries to give a session up, which ends by itself anyway.
	abortTimeout = time.Second
)

type sessionJSON struct {
	Session string `json:"session"`
}

type committedJSON struct {
	Version uint64 `json:"version,string"`
}

func (s *Server) beginSession(w *responseWriter, r *http.Request) error {
	millis, err := durationParam(r, "timeout_ms", time.Millisecond)
	if err := cmp.Or(err, refuseIdempotencyKey(r)); err != nil {
		return err
	}
	if millis > uint64(maxSessionMillis) {
		return fmt.Errorf("%w: timeout_ms is at most %d", ErrBadRequest, maxSessionMillis)
	}
	id, err := w.store().BeginSession(time.Duration(millis) * time.Millisecond)
	if err != nil {
		return err
	}
	return writeJSON(w, sessionJSON{id})
}

func (s *Server) runInSession(w *responseWriter, r *http.Request) (err error) {
	defer func() {
		if err != nil && !errors.Is(err, kv.ErrOverloaded) { // that one is to be sent again
			s.failSession(w, r)
		}
	}()
	t, err := readTxn(w, r)
	if err != nil {
		return err
	}
	if err := refuseIdempotencyKey(r); err != nil {
		return cmp.Or(w.store().CheckTxn(t), err) // a missing right is reported first, as on every route
	}
	result, err := w.store().RunInSession(r.PathValue("session"), t)
	if err != nil {
		return err
	}
	return writeJSON(w, NewTxnResultJSON(result))
}

// failSession keeps a session from being committed without a part that was refused.
func (s *Server) failSession(w *responseWriter, r *http.Request) {
	w.store().FailSession(r.PathValue("session"))
}

func (s *Server) commitSession(w *responseWriter, r *http.Request) error {
	if err := refuseIdempotencyKey(r); err != nil {
		return err
	}
	version, err := w.store().CommitSession(r.PathValue("session"))
	if err != nil {
		return err
	}
	return writeJSON(w, committedJSON{version})
}

func (s *Server) abortSession(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().AbortSession(r.PathValue("session")))
}

func refuseIdempotencyKey(r *http.Request) error {
	if r.Header.Get(headerIdempotencyKey) != "" {
		return fmt.Errorf("%w: a session takes no %s: let it write a key that tells whether it was applied", kv.ErrUnsupported, headerIdempotencyKey)
	}
	return nil
}

// Converse runs a transaction as a session at one node; see [kv.Converser]. That lasts until ctx ends, a
// minute at most, or 5 s if it has no deadline.
func (c *Client) Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error) {
	path, err := c.beginSession(ctx)
	if err != nil {
		return 0, explainOlderNode(err, "it has no transactions")
	}
	err = run(func(t kv.Txn) (kv.TxnResult, error) { return c.txnAt(ctx, path, t) })
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_, _ = c.call(ctx, request{method: http.MethodDelete, path: path}, nil) // see abortTimeout
		return 0, err
	}
	var body committedJSON
	_, err = c.call(ctx, request{method: http.MethodPost, path: path + "/commit"}, &body)
	return body.Version, err
}

func (c *Client) beginSession(ctx context.Context) (path string, err error) {
	r := request{method: http.MethodPost, path: sessionsPath}
	if deadline, ok := ctx.Deadline(); ok {
		r.query = url.Values{"timeout_ms": {strconv.FormatInt(min(max(time.Until(deadline).Milliseconds(), 1), maxSessionMillis), 10)}}
	}
	var body sessionJSON
	_, err = c.call(ctx, r, &body)
	return sessionsPath + "/" + url.PathEscape(body.Session), err
}
