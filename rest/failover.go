package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

// sendToAny tries the nodes in turn, each at most once, for as long as it is certain that the
// request has changed nothing.
func (c *Client) sendToAny(ctx context.Context, r request) (*http.Response, error) {
	var failed failures
	for left := c.nodes.rotated(); len(left) > 0; {
		node, err := c.nodes.choose(ctx, left)
		if err != nil {
			return nil, append(failed, err)
		}
		left = slices.DeleteFunc(left, func(other *endpoint) bool { return other == node })
		var resp *http.Response
		var mayRepeat bool
		if r.reads() {
			resp, mayRepeat, err = c.tryRead(ctx, node, left, r)
		} else {
			resp, mayRepeat, err = c.tryWrite(ctx, node, r)
		}
		c.nodes.note(node, isFromNode(err) && !isUnavailable(err))
		switch {
		case !mayRepeat, ctx.Err() != nil && !r.reads():
			return resp, err // omit the earlier failures, which would imply that nothing was written
		case ctx.Err() != nil:
			return resp, append(failed, err)
		}
		failed = append(failed, err)
	}
	return nil, failed
}

// isUnavailable reports whether a node replied that it is out of service and did nothing.
func isUnavailable(err error) bool {
	if err == nil || errors.Is(err, kv.ErrIndexBuilding) || isTokenError(err) {
		return false
	}
	row := ProblemOf(err).Err
	return errors.Is(row, kv.ErrNotReady) || errors.Is(row, kv.ErrClosed)
}

// tryWrite sends a write to one node. mayRepeat reports that it is safe to send the write to
// another: it never got a connection, or the node was out of service.
func (c *Client) tryWrite(ctx context.Context, node *endpoint, r request) (_ *http.Response, mayRepeat bool, _ error) {
	r.wasSent = new(atomic.Bool)
	resp, err := c.sendTo(ctx, node, r)
	switch {
	case !errors.Is(err, ErrUnreachable):
		return resp, isUnavailable(err) && r.stream == nil, err
	case r.wasSent.Load():
		return resp, false, fmt.Errorf("%w; %w", err, ErrNotRepeated)
	default:
		return resp, true, err
	}
}

// tryRead sends a read to one node. It abandons the read if the node goes silent before responding
// and another is available. mayRepeat reports that the read failed in a way that is worth retrying
// at another node.
func (c *Client) tryRead(ctx context.Context, node *endpoint, others []*endpoint, r request) (_ *http.Response, mayRepeat bool, _ error) {
	ctx, end := context.WithCancelCause(ctx)
	stop := c.nodes.onSilence(ctx, node, others, func() { end(ErrUnreachable) })
	resp, err := c.sendTo(ctx, node, r)
	stop()
	if err == nil && ctx.Err() != nil {
		closeBody(resp)
		err = node.failure(ctx, ctx.Err())
	}
	if err != nil {
		end(nil)
		return resp, !isFromNode(err) || isUnavailable(err) || errors.Is(err, ErrPeerFailed) || errors.Is(err, kv.ErrNoQuorum) || errors.Is(err, kv.ErrContentUnavailable), err
	}
	resp.Body = cancelingBody{resp.Body, end}
	return resp, false, nil
}

// cancelingBody cancels the context of its request when it is closed.
type cancelingBody struct {
	io.ReadCloser

	end context.CancelCauseFunc
}

func (b cancelingBody) Close() error {
	defer b.end(nil)
	return b.ReadCloser.Close()
}

// probe checks whether a node is ready.
func (c *Client) probe(ctx context.Context, node *endpoint) error {
	return c.sendProbe(ctx, node, "/readyz")
}

func (c *Client) sendProbe(ctx context.Context, node *endpoint, path string) error {
	resp, err := c.sendTo(ctx, node, request{method: http.MethodGet, path: path, answer: new(httpwire.HealthJSON), isProbe: true})
	if err == nil {
		closeBody(resp)
	}
	return err
}
