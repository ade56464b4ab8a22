package rest

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Incr adds to the number at a key and returns the sum; see [kv.Updater]. The request is sent once. After kv.ErrNotAcknowledged, ErrPeerFailed,
// ErrUnreachable or the end of ctx it may have counted, so that another call may count twice.
func (c *Client) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (kv.Counted, error) {
	r := updateRequest(table, "/incr", key, opts)
	r.query.Set("by", strconv.FormatInt(by, 10))
	var body CountedJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.Counted{}, explainOlderNode(err, "it cannot count")
	}
	written, err := body.Written()
	return kv.Counted{Written: written, Number: body.Number}, err
}

// Expire lets a key end after a time from now; see [kv.Updater].
func (c *Client) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (kv.Written, error) {
	r := updateRequest(table, "/expire", key, opts)
	r.query.Set("ttl", string(kv.TTLOf(ttl)))
	written, err := c.write(ctx, r)
	return written, explainOlderNode(err, lacksExpiry)
}

// Persist lets a key stay for good; see [kv.Updater].
func (c *Client) Persist(ctx context.Context, table, key string, opts ...WriteOption) (kv.Written, error) {
	written, err := c.write(ctx, updateRequest(table, "/persist", key, opts))
	return written, explainOlderNode(err, lacksExpiry)
}

// lacksExpiry is said of an older node.
const lacksExpiry = "it knows no time to live, and nothing was written"

// updateRequest is a POST, which net/http never sends again once any of it has left.
func updateRequest(table, verb, key string, opts []WriteOption) request {
	o := gather(opts)
	o.query.Set("key", key)
	return request{method: http.MethodPost, path: tablePath(table, verb), query: o.query, header: o.header}
}
