package rest

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/kv"
)

func (s *Server) txn(w *tracked, r *http.Request) error {
	store, ok := s.store.(kv.Transactor)
	if !ok {
		return errLacksVerb
	}
	t, err := readTxn(w, r)
	if err != nil {
		return err
	}
	result, err := store.Txn(r.Context(), t)
	if err != nil {
		return err
	}
	return writeJSON(w, NewTxnResultJSON(result))
}

// readTxn refuses a transaction unless the user may do all that either branch does.
func readTxn(w *tracked, r *http.Request) (kv.Txn, error) {
	var body TxnJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return kv.Txn{}, err
	}
	t, err := body.Txn()
	for _, right := range rightsOf(t) {
		err = cmp.Or(err, w.user.Check(right))
	}
	return t, err
}

func rightsOf(t kv.Txn) (rights []access.Right) {
	for _, c := range t.If {
		rights = append(rights, access.On(access.Read, c.Table))
	}
	for _, step := range slices.Concat(t.Then, t.Else) {
		role := access.Write
		if step.Op == kv.OpGet {
			role = access.Read
		}
		rights = append(rights, access.On(role, step.Table))
	}
	return rights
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
		return kv.TxnResult{}, ofLaterNodes(err, "it has no transactions")
	}
	entries, err := decodeEach("entries", body.Entries, EntryJSON.Entry)
	return kv.TxnResult{Succeeded: body.Succeeded, Version: body.Version, Entries: entries}, err
}
