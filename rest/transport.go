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

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// errNotHTTP means that the address speaks another protocol. A common cause is dialing a node's
// route address, where NATS listens.
var errNotHTTP = errors.New("not HTTP")

// newClientTransport returns a transport that, unlike the default one, ignores the proxy settings
// in the environment. Those are meant for the web, not for a node.
func newClientTransport(config ClientConfig) *http.Transport {
	dialer := new(net.Dialer)
	if len(config.Addrs) > 1 {
		dialer.Timeout = giveUpAfter * config.Patience
	}
	secured := config.TLS.Clone()
	if secured != nil {
		secured.NextProtos = nil // an http.Transport that shares the configuration may have added HTTP/2
	}
	transport := &http.Transport{
		ExpectContinueTimeout: httpwire.ContinueTimeout, // for the requests that a read replica forwards
		MaxIdleConnsPerHost:   plain.MaxIdle,
		DialTLSContext:        (&tls.Dialer{NetDialer: dialer, Config: secured}).DialContext,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &httpConn{Conn: conn}, nil
		},
	}
	if proxy := config.proxyURL(); proxy != nil {
		transport.Proxy, transport.OnProxyConnectResponse = http.ProxyURL(proxy), checkTunnel
		transport.TLSClientConfig = secured.Clone() // DialTLSContext does not apply in a tunnel
	}
	return transport
}

// checkTunnel tells a proxy's refusal, which needs a person, from its failure to reach the node.
func checkTunnel(_ context.Context, proxy *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode != http.StatusProxyAuthRequired && resp.StatusCode != http.StatusForbidden {
		return nil
	}
	return reword.As(fmt.Sprintf("the proxy at %s refuses the connection with %s", proxy.Host, http.StatusText(resp.StatusCode)), ErrBadAnswer, ErrFromProxy)
}

// refusesCertificate reports whether the peer sent a TLS alert about the client's certificate. It
// matches text, because package tls exports no type for received alerts.
func refusesCertificate(err error) bool {
	_, alert, ok := strings.Cut(err.Error(), "remote error: tls: ")
	return ok && strings.Contains(alert, "certificate")
}

// httpConn checks that the first bytes from the peer are HTTP. Otherwise net/http would copy the
// bytes of another protocol into its error and the log. Like every connection of a transport, it
// has a single reader.
type httpConn struct {
	net.Conn

	isChecked bool
}

// Read implements net.Conn. It returns errNotHTTP if the first bytes do not start an HTTP response.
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

// NetConn returns the underlying connection, like the method of tls.Conn.
func (c *httpConn) NetConn() net.Conn { return c.Conn }

// newPlainClient returns the fast-path client for the node at u. It dials in the same way as the
// transport.
func newPlainClient(u *url.URL, transport *http.Transport) *plain.Client {
	dial, port := transport.DialContext, "80"
	if u.Scheme == "https" {
		dial, port = transport.DialTLSContext, "443"
	}
	addr := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	return &plain.Client{Host: u.Host, Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx, "tcp", addr)
		if wrong, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(wrong.RecordHeader[:]) == "HTTP/" {
			return nil, http.ErrSchemeMismatch // as http.Client reports it
		}
		return conn, err
	}}
}

// sendTo is send for one node. A small request whose response is decoded at once takes the fast
// path, unless there is a web proxy or the caller uses httptrace.
func (c *Client) sendTo(ctx context.Context, node *endpoint, r request) (*http.Response, error) {
	if node.needsToken(r) {
		return node.sendWithToken(ctx, r, func(r request) (*http.Response, error) { return c.sendTo(ctx, node, r) })
	}
	if err := checkHeader(r.header); err != nil {
		return nil, err
	}
	r = r.withRetryHeader()
	small := plain.Request{
		Method: r.method, Target: node.prefix + r.target(), Group: r.group, MayMultiplex: r.mayMultiplex,
		Header: node.withLogin(r), ContentType: r.contentType, Body: r.body,
	}
	if c.hasProxy || r.answer == nil || r.stream != nil || r.needsHeaders || httptrace.ContextClientTrace(ctx) != nil || !node.plain.Takes(small) {
		return c.sendWatched(ctx, node, c.http, r)
	}
	if !r.isProbe {
		small.Patience = c.nodes.timeout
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
		follower.Transport = &replayTransport{first: resp, next: c.http.Transport}
		return c.sendWatched(ctx, node, &follower, r)
	default:
		return node.receive(ctx, r, resp)
	}
}

// checkHeader refuses a caller's text that HTTP cannot carry. The transport's own refusal would look like
// a failure of the node.
func checkHeader(header http.Header) error {
	isControl := func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }
	for name, values := range header {
		for _, value := range values {
			if strings.ContainsFunc(value, isControl) {
				return fmt.Errorf("%w: %s has a line break or another control character: remove it", ErrBadRequest, name)
			}
		}
	}
	return nil
}

// sendVia is the general path of sendTo, which sends the request through net/http.
func (e *endpoint) sendVia(ctx context.Context, client *http.Client, r request) (*http.Response, error) {
	if e.needsToken(r) {
		return e.sendWithToken(ctx, r, func(r request) (*http.Response, error) { return e.sendVia(ctx, client, r) })
	}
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
	req.Header.Set("User-Agent", plain.UserAgent)
	if r.contentType != "" {
		req.Header.Set("Content-Type", r.contentType)
	}
	maps.Copy(req.Header, e.withLogin(r))
	resp, err := client.Do(req)
	if err != nil {
		return nil, e.failure(ctx, err)
	}
	return e.receive(ctx, r, resp)
}

func (e *endpoint) withLogin(r request) http.Header {
	authorization := e.authorization
	if r.token != "" {
		authorization = "Bearer " + r.token
	}
	if authorization == "" && !e.isCore {
		return r.header
	}
	all := http.Header{}
	if authorization != "" {
		all["Authorization"] = []string{authorization}
	}
	if e.isCore {
		all[httpwire.HeaderReplica] = []string{httpwire.ReplicaForwards}
	}
	maps.Copy(all, r.header)
	return all
}

// replayTransport lets an http.Client follow a redirect that the fast path received, without
// sending the first request again.
type replayTransport struct {
	first *http.Response // the redirect
	next  http.RoundTripper
}

func (a *replayTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if isRedirected := r.Response != nil; isRedirected {
		return a.next.RoundTrip(r)
	}
	a.first.Request = r
	return a.first, nil
}
