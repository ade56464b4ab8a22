package rest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"

	"github.com/kvnode/kvnode/rest/internal/plain"
)

// newPlainClient returns a client of the node at a URL that connects as the transport does.
func newPlainClient(u *url.URL, transport *http.Transport) *plain.Client {
	dial, port := transport.DialContext, "80"
	if u.Scheme == "https" {
		dial, port = transport.DialTLSContext, "443"
	}
	addr := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	return &plain.Client{Host: u.Host, Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx, "tcp", addr)
		if wrong, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(wrong.RecordHeader[:]) == "HTTP/" {
			return nil, http.ErrSchemeMismatch // as http.Client says
		}
		return conn, err
	}}
}

// exchange returns whatever a node answers. Small requests whose answer is read at once go without
// net/http's transport, unless the caller traces that.
func (c *Client) exchange(ctx context.Context, node *endpoint, r request) (*http.Response, error) {
	small := plain.Request{Method: r.method, Target: node.prefix + r.target(), Header: node.withLogin(r.header), Body: r.body}
	if r.answer == nil || r.stream != nil || r.needsHeaders || httptrace.ContextClientTrace(ctx) != nil || !node.plain.Takes(small) {
		return node.exchangeBy(ctx, c.http, r)
	}
	resp, wasSent, err := node.plain.Do(ctx, small)
	if wasSent && r.wasSent != nil {
		r.wasSent.Store(true)
	}
	switch {
	case err != nil:
		return nil, node.failure(ctx, err)
	case resp.Header["Location"] != nil:
		follower := *c.http
		follower.Transport = &replayTransport{first: resp, further: c.http.Transport}
		return node.exchangeBy(ctx, &follower, r)
	default:
		return resp, nil
	}
}

func (e *endpoint) exchangeBy(ctx context.Context, client *http.Client, r request) (*http.Response, error) {
	if r.stream == nil {
		r.stream = bytes.NewReader(r.body)
	}
	if wasSent := r.wasSent; wasSent != nil {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { wasSent.Store(true) }})
	}
	req, err := http.NewRequestWithContext(ctx, r.method, e.base+r.target(), r.stream)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	maps.Copy(req.Header, e.withLogin(r.header))
	resp, err := client.Do(req)
	if err != nil {
		return nil, e.failure(ctx, err)
	}
	return resp, nil
}

func (e *endpoint) withLogin(header http.Header) http.Header {
	if e.authorization == "" {
		return header
	}
	all := http.Header{"Authorization": {e.authorization}}
	maps.Copy(all, header)
	return all
}

// replayTransport lets an http.Client follow a redirect without sending the first request again.
type replayTransport struct {
	first   *http.Response
	further http.RoundTripper
}

func (a *replayTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if isRedirected := r.Response != nil; isRedirected {
		return a.further.RoundTrip(r)
	}
	a.first.Request = r
	return a.first, nil
}
