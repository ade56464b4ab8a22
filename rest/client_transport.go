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
	"strings"

	"github.com/kvnode/kvnode/rest/internal/plain"
)

// errNotHTTP says that what was dialled speaks another protocol: the route address of a node, for example, where NATS listens.
var errNotHTTP = errors.New("not HTTP")

// newClientTransport is another transport than the default one: the proxies of the environment are for
// the web, not for a node.
func newClientTransport(config ClientConfig) *http.Transport {
	dialer := new(net.Dialer)
	if len(config.Addrs) > 1 {
		dialer.Timeout = giveUpAfter * config.Patience
	}
	return &http.Transport{
		MaxIdleConnsPerHost: plain.MaxIdle,
		DialTLSContext:      (&tls.Dialer{NetDialer: dialer, Config: config.TLS.Clone()}).DialContext,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &httpConn{Conn: conn}, nil
		},
	}
}

// refusesCertificate says whether the other end has sent a TLS alert about the client's certificate.
// Package tls exports no type for alerts that arrive.
func refusesCertificate(err error) bool {
	_, alert, ok := strings.Cut(err.Error(), "remote error: tls: ")
	return ok && strings.Contains(alert, "certificate")
}

// httpConn looks at the first bytes that the other end says: net/http would put those of another protocol into its error, and into the log. Like
// every connection of a transport it has one reader.
type httpConn struct {
	net.Conn

	isChecked bool
}

// Read implements net.Conn; errNotHTTP when the first bytes do not begin an HTTP answer.
func (c *httpConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.isChecked || n == 0 {
		return n, err
	}
	c.isChecked = true
	const begin = "HTTP/"
	if first := min(n, len(begin)); !bytes.Equal(p[:first], []byte(begin[:first])) {
		return 0, errNotHTTP
	}
	return n, err
}

// NetConn returns the connection below, as that of TLS does.
func (c *httpConn) NetConn() net.Conn { return c.Conn }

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
