package rest

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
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
	j, err := httpwire.NewTxnJSON(t)
	if err != nil {
		return kv.TxnResult{}, err
	}
	r, err := request{method: http.MethodPost, path: path, header: http.Header{httpwire.HeaderPrefer: {httpwire.PreferValueOnce}}}.withJSON(j)
	if err != nil {
		return kv.TxnResult{}, err
	}
	var body httpwire.TxnResultJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.TxnResult{}, err
	}
	return body.Result()
}

// Converse runs an interactive transaction as a session at one node; see
// [kv.InteractiveTransactor]. The session lasts until the deadline of ctx but at most a minute, or
// 5 s if ctx has no deadline. For a sharded table, set kv.CallOptions.KeyGroup.
func (c *Client) Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error) {
	path, err := c.beginSession(ctx)
	if err != nil {
		return 0, err
	}
	err = run(func(t kv.Txn) (kv.TxnResult, error) { return c.txnAt(ctx, path, t) })
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_, _ = c.call(ctx, request{method: http.MethodDelete, path: path}, nil) // see abortTimeout
		return 0, err
	}
	var body httpwire.CommittedJSON
	_, err = c.call(ctx, request{method: http.MethodPost, path: path + "/commit"}, &body)
	return body.Version, err
}

func (c *Client) beginSession(ctx context.Context) (path string, err error) {
	r := request{method: http.MethodPost, path: httpwire.SessionsPath, query: url.Values{}}
	if group := kv.CallOptionsOf(ctx).KeyGroup; group != (kv.KeyGroup{}) {
		r.query = url.Values{"table": {group.Table}, "key": {group.Key}}
	}
	if deadline, ok := ctx.Deadline(); ok {
		r.query.Set("timeout_ms", strconv.FormatInt(min(max(time.Until(deadline).Milliseconds(), 1), httpwire.MaxSessionMillis), 10))
	}
	var body httpwire.SessionJSON
	_, err = c.call(ctx, r, &body)
	return httpwire.SessionsPath + "/" + url.PathEscape(body.Session), err
}
