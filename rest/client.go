package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// Errors that are wrapped together with ErrUnreachable or ErrBadAnswer to give more detail.
var (
	ErrWantsTLS           = errors.New("speaks https, but was contacted with http")
	ErrCertificateRefused = errors.New("the node wants a client certificate that it trusts")
	ErrRedirected         = errors.New("redirects")
	ErrNotRepeated        = errors.New("the write may have been applied, so no other node was asked")
	ErrNotResponding      = errors.New("it has stopped sending and does not answer a health check")
	// ErrFromProxy accompanies ErrUnreachable, ErrRequestTooLarge or ErrBadAnswer.
	ErrFromProxy = errors.New("a proxy has answered instead of the node")
)

// Client is a client of the HTTP API. It is safe for concurrent use. Its errors carry the node's
// message, and match the errors of package kv and of this package with errors.Is. ErrUnreachable
// means that no response came.
//
// Only the caller's context limits how long the client waits for a live node. A node that responds
// neither to the request nor to a health check is given up on; see ClientConfig.Patience.
//
// When many goroutines read single keys of a table that the node serves without waiting, their
// requests share connections. An unexpectedly slow read can then delay others by up to 200 ms. A read
// whose deadline is less than 400 ms away never shares a connection.
//
// When many goroutines put or delete single keys, their requests share one connection, unless there is a
// proxy. The writes remain independent: they have no common order or outcome, and none waits for another.
// If that connection breaks or falls silent, all writes in progress on it fail, and may have been applied.
//
// The client remembers up to 16 MiB of the large values that it has last read, modified or saved, and each watch as much
// again. Get, Watch, Modify and Save then transfer only what has changed, where the node can find the earlier value.
//
// Given several addresses, the client fails over to the next when a node does not respond, is not
// ready or is closing. A read also fails over when the node has no majority. A write that may have
// arrived is never sent again, except by Modify. An interrupted stream ends with an error.
type Client struct {
	pushHandle

	nodes    *endpoints
	http     *http.Client
	hasProxy bool
	// remembered has the large values that Get, Modify and Save have seen last.
	remembered *rememberedValues
	authors    *saveAuthors
	saves      *recentsaves.List
}

// NewClient returns a client for the node at addr, which is host:port or an http or https URL. It
// connects on first use.
func NewClient(addr string) (*Client, error) {
	return NewClientWith(ClientConfig{Addrs: []string{addr}})
}

// NewClientWith is NewClient with several addresses, credentials or certificates.
func NewClientWith(config ClientConfig) (*Client, error) {
	all, err := config.endpoints()
	if err := cmp.Or(err, config.validateFields()); err != nil {
		return nil, err
	}
	config.Patience = cmp.Or(config.Patience, time.Second)
	transport := newClientTransport(config)
	c := &Client{http: &http.Client{Transport: transport, CheckRedirect: config.checkRedirect}, hasProxy: config.Proxy != ""}
	c.pushHandle, c.remembered = push.NewHandle(pushSender{c}), &rememberedValues{}
	c.authors = &saveAuthors{}
	c.saves = &recentsaves.List{}
	c.nodes = &endpoints{all: all, timeout: config.Patience, probe: c.probe}
	for _, node := range all {
		node.plain = newPlainClient(node.url, transport)
		node.plain.MultiplexTarget = node.prefix + httpwire.MultiplexPath
		node.plain.AwaitFailure = func(ctx context.Context) error { return c.awaitFailure(ctx, node) }
		node.health.lock = make(chan struct{}, 1)
	}
	return c, nil
}

// Addr returns the URL of the node that the client currently uses, without credentials.
func (c *Client) Addr() string {
	node, _ := c.nodes.current()
	return node.base
}

// Close closes idle connections. The client remains usable.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	for _, node := range c.nodes.all {
		node.plain.CloseIdle()
	}
}

// request is a request that is not yet bound to a node.
type request struct {
	method, path string
	query        url.Values
	header       http.Header
	body         []byte
	// token is set by sendWithToken.
	token string
	// contentType, if set, is added to header.
	contentType string
	// stream, if set, is sent instead of body.
	stream io.Reader
	// isRead marks a request that changes nothing although its method is not GET.
	isRead bool
	// answer, if set, receives the body of a successful response. The body is decoded as JSON,
	// unless answer is a *rawValue, which gets the raw bytes.
	answer any
	// needsHeaders is set if the caller reads the headers of a successful response, which the fast
	// path omits.
	needsHeaders bool
	// group is set for a read of one key, which may be pipelined with others of that group. It names
	// the table and the read mode.
	group string
	// mayMultiplex is set for a write of one key that has a small response.
	mayMultiplex bool
	// isProbe marks a request that checks the node, and so gets no watchdog.
	isProbe bool
	// wasSent, if not nil, is set once the request may have reached the node.
	wasSent *atomic.Bool
	// firstSent, unless it is zero, marks a repetition, and is when the first attempt was sent.
	firstSent time.Time
}

// withRetryHeader adds the header of a repetition. It is called for each node that is tried, because
// the time spent on a failover counts.
func (r request) withRetryHeader() request {
	if !r.firstSent.IsZero() {
		seconds := (time.Since(r.firstSent) + time.Second - 1) / time.Second
		r.header = withHeader(r.header.Clone(), httpwire.HeaderRetry, strconv.FormatInt(int64(seconds), 10))
	}
	return r
}

// target returns the path with the query.
func (r request) target() string {
	if len(r.query) == 0 {
		return r.path
	}
	return r.path + querySeparator(r.path) + r.query.Encode()
}

// withParam appends a parameter to a path that may already have a query.
func withParam(path, name, value string) string {
	return path + querySeparator(path) + name + "=" + url.QueryEscape(value)
}

func querySeparator(path string) string {
	if strings.Contains(path, "?") {
		return "&"
	}
	return "?"
}

// withHeader sets a field in a header that may be nil.
func withHeader(header http.Header, name, value string) http.Header {
	if header == nil {
		header = http.Header{}
	}
	header.Set(name, value)
	return header
}

// send sends a request and returns a successful response, whose body the caller must close. For an
// error response it returns the response too, already closed.
func (c *Client) send(ctx context.Context, r request) (*http.Response, error) {
	if t := kv.CallOptionsOf(ctx); t.Local || t.AtLeast > 0 || t.IdempotencyKey != "" || t.Report != nil {
		return c.sendWithCallOptions(ctx, r, t)
	}
	if len(c.nodes.all) > 1 {
		return c.sendToAny(ctx, r)
	}
	return c.sendTo(ctx, c.nodes.all[0], r)
}

// receive converts an error response, and decodes a successful one if the request asks for that.
func (e *endpoint) receive(ctx context.Context, r request, resp *http.Response) (*http.Response, error) {
	switch {
	case resp.StatusCode >= http.StatusBadRequest:
		defer closeBody(resp)
		return resp, e.errorOf(r, resp)
	case r.answer != nil:
		defer closeBody(resp)
		return resp, e.decode(ctx, resp, r.answer)
	default:
		return resp, nil
	}
}

// closeBody closes a response's body. The error is irrelevant once the caller has read what it
// needs.
func closeBody(resp *http.Response) { _ = resp.Body.Close() }

// unreachable converts an error from reading a response. The node must pass a probe before it is
// preferred to the others again.
func (c *Client) unreachable(ctx context.Context, err error) error {
	node, _ := c.nodes.current()
	c.nodes.note(node, false)
	return node.failure(ctx, err)
}

// failure converts an error from sending a request or reading its response.
func (e *endpoint) failure(ctx context.Context, err error) error {
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err
	}
	switch {
	case errors.Is(context.Cause(ctx), ErrNotResponding):
		return fmt.Errorf("%w at %s: %w", ErrUnreachable, e.base, ErrNotResponding)
	case ctx.Err() != nil:
		return fmt.Errorf("wait for %s: %w", e.base, context.Cause(ctx))
	case errors.Is(err, errNotHTTP):
		return fmt.Errorf("%w: what listens at %s does not speak HTTP", ErrBadAnswer, e.base)
	case errors.Is(err, ErrRedirected):
		return fmt.Errorf("%w: what listens at %s %w", ErrBadAnswer, e.base, err)
	case refusesCertificate(err):
		return fmt.Errorf("%w at %s: %w (%w)", ErrUnreachable, e.base, ErrCertificateRefused, err)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return &remoteError{message: fmt.Sprintf("the answer of %s was interrupted: the node stopped, or the connection broke", e.base), err: ErrUnreachable}
	default:
		return fmt.Errorf("%w at %s: %w", ErrUnreachable, e.base, err)
	}
}

// remoteError is an error with a given message that wraps the error for its code.
type remoteError struct {
	message string
	err     error
}

func (r *remoteError) Error() string { return r.message }

func (r *remoteError) Unwrap() error { return r.err }

func (e *endpoint) errorOf(r request, resp *http.Response) error {
	raw, err := io.ReadAll(io.LimitReader(resp.Body, httpwire.MaxBatchBytes)) // an error may list all keys of a batch
	if bytes.HasPrefix(raw, []byte("Client sent an HTTP request to an HTTPS server")) {
		return &remoteError{message: fmt.Sprintf("the node at %s %s", e.base, ErrWantsTLS), err: errors.Join(ErrBadAnswer, ErrWantsTLS)}
	}
	if err != nil {
		return fmt.Errorf("%w at %s: read answer: %w", ErrUnreachable, e.base, err)
	}
	var body httpwire.ErrorJSON
	if err := json.Unmarshal(raw, &body); err != nil || body.Code == "" {
		return e.foreignError(r, resp)
	}
	return decodeError(body)
}

// foreignError converts an error page that does not come from a node. Some statuses are typical of
// a proxy in front of one.
func (e *endpoint) foreignError(r request, resp *http.Response) error {
	says := func(err error, meaning string) error {
		return &remoteError{message: fmt.Sprintf("the proxy at %s says %s: %s", e.base, resp.Status, meaning), err: errors.Join(err, ErrFromProxy)}
	}
	outcome := "; a write may have been applied"
	if r.reads() {
		outcome = ""
	}
	switch resp.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		return says(ErrUnreachable, "it does not reach the node"+outcome)
	case http.StatusProxyAuthRequired:
		return says(ErrBadAnswer, "put a user and a password that it accepts into its URL")
	case http.StatusGatewayTimeout:
		return says(ErrUnreachable, "the node did not answer in time"+outcome)
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong:
		return says(ErrRequestTooLarge, "the request exceeds its size limit; nothing was written")
	default:
		return fmt.Errorf("%w: what listens at %s says %s, and nothing that a node would say", ErrBadAnswer, e.base, resp.Status)
	}
}

func (e *endpoint) decode(ctx context.Context, resp *http.Response, out any) error {
	if _, isValue := out.(*rawValue); isValue && resp.ContentLength > kv.MaxValueBytes && resp.Header[httpwire.HeaderContent] != nil {
		return valueio.ErrNeedsStream
	}
	raw, err := plain.ReadAll(resp.Body)
	if err != nil {
		return e.failure(ctx, err)
	}
	if value, ok := out.(*rawValue); ok {
		return value.take(raw, resp.Header, e.base)
	}
	if err := unmarshal(raw, out); err != nil {
		return fmt.Errorf("%w: what listens at %s says nothing that a node would say: %w", ErrBadAnswer, e.base, err)
	}
	return nil
}

// unmarshal is json.Unmarshal with a fast path for shortWritten.
func unmarshal(raw []byte, out any) error {
	if written, ok := out.(*httpwire.WrittenAnswer); ok {
		return written.Unmarshal(raw)
	}
	return json.Unmarshal(raw, out)
}

// call sends a request and decodes the response into the parameter out, unless that is nil. The
// returned header is complete only for an error response.
func (c *Client) call(ctx context.Context, r request, out any) (http.Header, error) {
	r.answer = out
	resp, err := c.send(ctx, r)
	if resp == nil {
		return nil, err
	}
	defer closeBody(resp)
	if err != nil || out != nil {
		return resp.Header, err
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return resp.Header, c.unreachable(ctx, err)
	}
	return resp.Header, nil
}

// withJSON returns the request with a JSON body.
func (r request) withJSON(body any) (request, error) {
	raw, err := httpwire.EncodeJSON(body)
	if err != nil {
		return r, err
	}
	return r.withEncodedJSON(raw), nil
}

func (r request) withEncodedJSON(body []byte) request {
	r.body, r.header = body, withHeader(r.header, "Content-Type", "application/json")
	return r
}

func (r request) reads() bool { return r.method == http.MethodGet || r.isRead }

// withCallOptions returns the request with those call options that apply to it.
func (r request) withCallOptions(t kv.CallOptions) request {
	r.needsHeaders = t.Report != nil
	isRead := r.reads()
	if !isRead && t.IdempotencyKey != "" {
		header := http.Header{httpwire.HeaderIdempotencyKeyLower: {t.IdempotencyKey}}
		maps.Copy(header, r.header)
		r.header = header
	}
	if isRead && (t.Local || t.AtLeast > 0) {
		query := url.Values{httpwire.ParamAtLeast: {strconv.FormatUint(t.AtLeast, 10)}}
		if maps.Copy(query, r.query); t.Local {
			query.Set(httpwire.ParamRead, "local")
		}
		r.query = query
		if r.group != "" { // a local read must not wait behind one that needs other nodes
			r.group += "/" + strconv.FormatBool(t.Local) + "/" + strconv.FormatBool(t.AtLeast > 0)
		}
	}
	return r
}

// sendWithCallOptions is send for a context that has call options.
func (c *Client) sendWithCallOptions(ctx context.Context, r request, options kv.CallOptions) (*http.Response, error) {
	resp, err := c.send(kv.WithCallOptions(ctx, kv.CallOptions{}), r.withCallOptions(options))
	if refusesParam(err, httpwire.ParamAtLeast) {
		err = fmt.Errorf("%w: read and at-least are for reads of keys", kv.ErrUnsupported)
	}
	if resp == nil || options.Report == nil {
		return resp, err
	}
	if version, err := strconv.ParseUint(resp.Header.Get(httpwire.HeaderVersion), 10, 64); err == nil {
		options.Report(kv.VersionInfo{Version: version, Staleness: stalenessOf(resp.Header.Get(httpwire.HeaderStaleness))})
	}
	return resp, err
}

func stalenessOf(header string) time.Duration {
	if header == httpwire.UnknownStaleness {
		return kv.Forever
	}
	millis, _ := strconv.ParseInt(header, 10, 64) // the header is absent unless the read was local
	return time.Duration(millis) * time.Millisecond
}

// refusesParam reports whether a node has refused a request because its route does not take this query parameter.
func refusesParam(err error, name string) bool {
	return errors.Is(err, ErrBadRequest) && strings.Contains(err.Error(), "unknown query parameter "+strconv.Quote(name))
}
