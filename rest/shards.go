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

var _ kv.ShardManager = (*Client)(nil)

// Shards lists a table's shards in key order; see [kv.ShardManager].
func (c *Client) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	var body httpwire.ShardsJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, httpwire.ShardsPath)}, &body); err != nil {
		return nil, err
	}
	return httpwire.DecodeEach("shards", body.Shards, httpwire.ShardJSON.Shard)
}

// SplitShard splits a shard at the start of a key's group; see [kv.ShardManager]. It waits until
// shortly before the deadline of ctx, or for a minute if there is none.
func (c *Client) SplitShard(ctx context.Context, table, key string) error {
	return c.handOver(ctx, tablePath(table, httpwire.ShardsPath+"/split"), key)
}

// MergeShard joins a key's shard to its left neighbour, and waits like [Client.SplitShard]. A second
// call would merge again, so list the shards before you repeat one that has failed.
func (c *Client) MergeShard(ctx context.Context, table, key string) error {
	return c.handOver(ctx, tablePath(table, httpwire.ShardsPath+"/merge"), key)
}

func (c *Client) handOver(ctx context.Context, path, key string) error {
	_, err := c.call(ctx, request{method: http.MethodPost, path: path, query: withTimeoutOf(ctx, url.Values{"key": {key}})}, nil)
	return err
}

// withTimeoutOf adds timeout_ms to a query if ctx has a deadline. The node stops waiting first, so that
// its explanation arrives in time.
func withTimeoutOf(ctx context.Context, query url.Values) url.Values {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		left -= min(left/10, time.Second)
		query.Set("timeout_ms", strconv.FormatInt(max(left.Milliseconds(), 1), 10))
	}
	return query
}
