package rest

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/kv"
)

// txn runs a transaction, if the user may do all that either branch does.
func (s *Server) txn(w *tracked, r *http.Request) error {
	store, ok := s.store.(kv.Transactor)
	if !ok {
		return errLacksVerb
	}
	if header := conditionHeader(r); header != "" {
		return fmt.Errorf("%w: %s is for writes of one key; the conditions of a transaction are in its body", ErrBadRequest, header)
	}
	var body TxnJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return err
	}
	t, err := body.Txn()
	if err != nil {
		return err
	}
	for _, right := range rightsOf(t) {
		if err := w.user.Check(right); err != nil {
			return err
		}
	}
	result, err := store.Txn(r.Context(), t)
	if err != nil {
		return err
	}
	return writeJSON(w, NewTxnResultJSON(result))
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

// Txn runs a transaction on consistent tables; see [kv.Transactor]. Unfinished.
func (c *Client) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	r, err := request{method: http.MethodPost, path: "/v1/txn"}.withJSON(newTxnJSON(t))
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
