package httpserver

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) txn(w *responseWriter, r *http.Request) error {
	t, err := readTxn(w, r)
	if err != nil {
		return err
	}
	result, err := w.store().Txn(r.Context(), t)
	if err != nil {
		return err
	}
	return writeTxnResult(w, r, result)
}

func readTxn(w *responseWriter, r *http.Request) (kv.Txn, error) {
	var body httpwire.TxnJSON
	if err := readBatch(w, r, httpwire.MaxBatchBytes, kv.ErrTxnTooLarge, &body); err != nil {
		return kv.Txn{}, err
	}
	return body.Txn()
}

func writeTxnResult(w *responseWriter, r *http.Request, result kv.TxnResult) error {
	j := httpwire.NewTxnResultJSON(result)
	for i := range j.Entries {
		sendValueOnce(w, r, &j.Entries[i])
	}
	return writeJSON(w, j)
}

func (s *Server) beginSession(w *responseWriter, r *http.Request) error {
	millis, err := durationParam(r, "timeout_ms", time.Millisecond)
	if err := cmp.Or(err, refuseIdempotencyKey(r)); err != nil {
		return err
	}
	if millis > uint64(httpwire.MaxSessionMillis) {
		return fmt.Errorf("%w: timeout_ms is at most %d", rest.ErrBadRequest, httpwire.MaxSessionMillis)
	}
	group, err := keyGroupOf(r)
	if err != nil {
		return err
	}
	id, err := w.store().BeginSession(time.Duration(millis)*time.Millisecond, group)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.SessionJSON{Session: id})
}

func (s *Server) runInSession(w *responseWriter, r *http.Request) (err error) {
	defer func() {
		if err != nil && !errors.Is(err, kv.ErrOverloaded) { // after that error the client may resend the part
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
	return writeTxnResult(w, r, result)
}

// failSession prevents a session from committing after one of its parts was refused.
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
	return writeJSON(w, httpwire.CommittedJSON{Version: version})
}

func (s *Server) abortSession(w *responseWriter, r *http.Request) error {
	return noContent(w, w.store().AbortSession(r.PathValue("session")))
}

func refuseIdempotencyKey(r *http.Request) error {
	if r.Header.Get(httpwire.HeaderIdempotencyKey) != "" {
		return fmt.Errorf("%w: a session takes no %s: let it write a key that tells whether it was applied", kv.ErrUnsupported, httpwire.HeaderIdempotencyKey)
	}
	return nil
}
