package readreplica

// How a device gets past a frozen node behind its load balancer, and through a proxy that holds back endless responses.

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/readreplica/internal/hedge"
)

// timePerByte is that of a link with 16 kbit/s.
const timePerByte = 500 * time.Microsecond

// Open implements follower.Transport. A device's last attempt asks for a polled feed.
func (c *cores) Open(ctx context.Context, addr string, r feed.Request) (io.ReadCloser, error) {
	if !r.IsDevice {
		return c.open(ctx, addr, r)
	}
	return c.link.Do(ctx, 0, func(ctx context.Context, attempt int) (io.ReadCloser, error) {
		own := r
		own.IsPolled = attempt == hedge.Attempts-1
		frames, err := c.open(ctx, addr, own)
		if err != nil {
			return nil, err
		}
		return awaitFirstByte(frames)
	})
}

// awaitFirstByte is needed because a proxy may pass on the headers and hold back the body.
func awaitFirstByte(body io.ReadCloser) (io.ReadCloser, error) {
	buffered := bufio.NewReader(body)
	if _, err := buffered.Peek(1); err != nil {
		_ = body.Close() // nothing was written
		return nil, fmt.Errorf("read the feed: %w", err)
	}
	return struct {
		io.Reader
		io.Closer
	}{buffered, body}, nil
}

// Sync implements follower.Transport.
func (c *cores) Sync(ctx context.Context, addr, feedID string, s feed.Sync) error {
	if isOfDevice := s.Report.Pending != nil; !isOfDevice {
		return c.sync(ctx, addr, feedID, s)
	}
	sendTime := time.Duration(len(s.Encode())) * timePerByte
	body, err := c.link.Do(ctx, sendTime, func(ctx context.Context, _ int) (io.ReadCloser, error) {
		return http.NoBody, c.sync(ctx, addr, feedID, s)
	})
	if err != nil {
		return err
	}
	return body.Close()
}
