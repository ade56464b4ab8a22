package rest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/sync/feed/poll"
)

// polledBody joins the responses of a polled feed.
type polledBody struct {
	current io.ReadCloser
	offset  int64
	poll    func(offset int64) (*http.Response, error)
	// closeIdle closes the connection that the polls have used.
	closeIdle func()
}

// withPolls returns the whole feed that a response opens.
func (c *Client) withPolls(ctx context.Context, node *endpoint, first *http.Response) io.ReadCloser {
	id := first.Header.Get(httpwire.HeaderReplicaPollID)
	if id == "" {
		return first.Body
	}
	return &polledBody{current: first.Body, closeIdle: c.http.CloseIdleConnections, poll: func(offset int64) (*http.Response, error) {
		r := feedRequest("/v1/feed/"+pathSegment(id)+"/poll", nil)
		r.header.Set(httpwire.HeaderReplicaOffset, strconv.FormatInt(offset, 10))
		return poll.Send(ctx, func() (*http.Response, error) { return node.sendVia(ctx, c.http, r) })
	}}
}

func (b *polledBody) Read(p []byte) (int, error) {
	for {
		n, err := b.current.Read(p)
		b.offset += int64(n)
		switch {
		case !errors.Is(err, io.EOF):
			return n, err
		case n > 0:
			return n, nil
		}
		_ = b.current.Close()         // it has been read
		next, err := b.poll(b.offset) //nolint:bodyclose // it becomes the current one
		if err != nil {
			return 0, err
		}
		b.current = next.Body
	}
}

func (b *polledBody) Close() error {
	defer b.closeIdle()
	return b.current.Close()
}
