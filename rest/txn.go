package rest

import (
	"context"
	"net/http"

	"github.com/kvnode/kvnode/kv"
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
	return writeJSON(w, NewTxnResultJSON(result))
}

func readTxn(w *responseWriter, r *http.Request) (kv.Txn, error) {
	var body TxnJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return kv.Txn{}, err
	}
	return body.Txn()
}

// Txn runs a transaction on consistent tables; see [kv.Transactor].
func (c *Client) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	return c.txnAt(ctx, "/v1/txn", t)
}

func (c *Client) txnAt(ctx context.Context, path string, t kv.Txn) (kv.TxnResult, error) {
	r, err := request{method: http.MethodPost, path: path}.withJSON(newTxnJSON(t))
	if err != nil {
		return kv.TxnResult{}, err
	}
	var body TxnResultJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.TxnResult{}, explainOlderNode(err, "it has no transactions")
	}
	entries, err := decodeEach("entries", body.Entries, EntryJSON.Entry)
	return kv.TxnResult{Succeeded: body.Succeeded, Version: body.Version, Entries: entries}, err
}
