package readreplica

// The requests that carry a device's large values. They have connections of their own, so that a link which
// ends each connection after some bytes does not cut the syncs and small pushes.

import (
	"context"
	"io"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/rest"
)

// OpenEntry implements follower.Transport.
func (c *cores) OpenEntry(ctx context.Context, addr, feedID string, r feed.EntryRequest) (io.ReadCloser, error) {
	client, err := c.identifiedClient(&c.bulk, addr)
	if err != nil {
		return nil, err
	}
	sendTime := time.Duration(len(r.EncodeBatch())) * timePerByte
	return c.link.Do(ctx, sendTime, func(ctx context.Context, _ int) (io.ReadCloser, error) { return client.OpenFeedEntry(ctx, feedID, r) })
}

// PushPart implements device.Transport.
func (c *cores) PushPart(ctx context.Context, addr string, p push.Part) (received int, err error) {
	var client *rest.Client
	if client, err = c.identifiedClient(&c.bulk, addr); err == nil {
		received, err = push.Via(client).SendPart(ctx, p)
	}
	return received, markTooLarge(err)
}
