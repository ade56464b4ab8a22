package rest

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Device = (*Client)(nil)

// Pending lists a device's pending writes of the keys that the user may read; see [kv.Device]. Like
// the other methods of that interface, it fails with kv.ErrUnsupported unless the client is connected
// to a device.
func (c *Client) Pending(ctx context.Context) ([]kv.PendingWrite, error) {
	var body httpwire.PendingJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.PendingPath}, &body); err != nil {
		return nil, err
	}
	return httpwire.DecodeEach("writes", body.Writes, httpwire.PendingWriteJSON.Write)
}

// AwaitPending waits until a device has delivered its pending writes; see [kv.Device]. It waits until
// shortly before the deadline of ctx, if there is one, and then fails with kv.ErrNotReady.
func (c *Client) AwaitPending(ctx context.Context) error {
	_, err := c.call(ctx, request{method: http.MethodPost, path: httpwire.PendingPath + "/wait", query: withTimeoutOf(ctx, url.Values{})}, nil)
	if errors.Is(err, kv.ErrConflict) {
		return reword.As(err.Error(), err, kv.ErrBlocked)
	}
	return err
}

// DiscardPending removes pending writes of a device; see [kv.Device].
func (c *Client) DiscardPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	return c.changePending(ctx, "/discard", which, url.Values{})
}

// RetryPending sends a device's diverged writes again as new ones; see [kv.Device].
func (c *Client) RetryPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	return c.changePending(ctx, "/retry", which, url.Values{})
}

// RecoverLost sends the entries that Pending lists as lost, and returns their number.
func (c *Client) RecoverLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	return c.changePending(ctx, "/retry", which, url.Values{"lost": {"true"}})
}

// DiscardLost drops the entries that Pending lists as lost, and returns their number.
func (c *Client) DiscardLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	return c.changePending(ctx, "/discard", which, url.Values{"lost": {"true"}})
}

// ReleaseHidden makes a device show and deliver, under its present login, the writes that it hides for a user, and
// returns their number; see [kv.HiddenWrites]. It needs an administrator of the device, and fails with
// kv.ErrConflict while the device has pending writes of its own.
func (c *Client) ReleaseHidden(ctx context.Context, user string) (int, error) {
	return c.changeHidden(ctx, "/hidden/release", user)
}

// DiscardHidden deletes the writes that a device hides for a user, and returns their number. It needs an
// administrator of the device.
func (c *Client) DiscardHidden(ctx context.Context, user string) (int, error) {
	return c.changeHidden(ctx, "/hidden/discard", user)
}

func (c *Client) changeHidden(ctx context.Context, verb, user string) (int, error) {
	var body httpwire.CountJSON
	_, err := c.call(ctx, request{method: http.MethodPost, path: httpwire.PendingPath + verb, query: url.Values{"user": {user}}}, &body)
	return body.Count, err
}

func (c *Client) changePending(ctx context.Context, verb string, which kv.PendingKeys, query url.Values) (int, error) {
	if which.All {
		query.Set("all", "true")
	}
	if which.Table != "" || which.Key != "" {
		query.Set("table", which.Table)
		query.Set("key", which.Key)
	}
	var body httpwire.CountJSON
	_, err := c.call(ctx, request{method: http.MethodPost, path: httpwire.PendingPath + verb, query: query}, &body)
	return body.Count, err
}
