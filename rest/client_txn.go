package rest

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// abortTimeout is how long a client tries to abort a session. If that fails, the session times out
// by itself.
const abortTimeout = time.Second

// Txn runs a transaction on strong tables; see [kv.Transactor].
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

// Converse runs an interactive transaction as a session at one node; see
// [kv.InteractiveTransactor]. The session lasts until the deadline of ctx but at most a minute, or
// 5 s if ctx has no deadline.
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
