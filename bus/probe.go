package bus

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"
)

const (
	probeTimeout = time.Second
	// maxGreeting is the size limit of a server's first line, in bytes.
	maxGreeting = 64 << 10
	// httpProtocol is the ALPN name of HTTP/1.1.
	httpProtocol = "http/1.1"
)

var errUnknownProtocol = fmt.Errorf("%w: something else answers there", ErrNotNode)

// probe connects to addr as a route would and reads the server's greeting, which follows the TLS
// handshake if there is one. It returns the server's name if it is another node of this cluster.
func (n *NATS) probe(ctx context.Context, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	g, greeting := n.policy.Load(), tlsGreeting
	if g.plain() {
		greeting = plainGreeting
	}
	line, err := greeting(ctx, addr, g)
	if err != nil {
		return "", explainProbeError(ctx, addr, g, err)
	}
	name, cluster, err := parseGreeting(line)
	switch {
	case err != nil:
		return "", err
	case name == n.server.Name():
		return "", errSelf
	case cluster != n.cfg.Cluster:
		return "", fmt.Errorf("%w: it is of cluster %q, this node is of cluster %q; give both the same cluster name",
			ErrClusterName, cluster, n.cfg.Cluster)
	default:
		return name, nil
	}
}

func parseGreeting(line []byte) (name, cluster string, err error) {
	text, ok := bytes.CutPrefix(line, []byte("INFO "))
	var info struct {
		Name    string `json:"server_name"`
		Cluster string `json:"cluster"`
	}
	if !ok || json.Unmarshal(text, &info) != nil {
		return "", "", errUnknownProtocol
	}
	return info.Name, info.Cluster, nil
}

// plainGreeting sends the first word of the route protocol to addr and returns the reply. A server
// that uses TLS disconnects at that, so it is then tried with a handshake to get a better error.
func plainGreeting(ctx context.Context, addr string, g *tlsPolicy) ([]byte, error) {
	line, err := firstLine(ctx, addr, nil, "CONNECT ")
	if err == nil || isTimeout(err) || errors.Is(err, syscall.ECONNREFUSED) {
		return line, err
	}
	if _, known := tlsGreeting(ctx, addr, g); errors.Is(known, ErrTLS) || errors.Is(known, errHTTP) {
		return nil, known
	}
	return nil, err
}

// tlsGreeting returns the greeting that addr sends after a TLS handshake. A node without TLS uses
// it only to find out what is listening there.
func tlsGreeting(ctx context.Context, addr string, g *tlsPolicy) ([]byte, error) {
	config := g.config()
	if g.plain() {
		config = &tls.Config{InsecureSkipVerify: true} // without a certificate, this node is not admitted anyway
	}
	var protocol string
	config.NextProtos = []string{routeProtocol, httpProtocol}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		switch protocol = state.NegotiatedProtocol; {
		case protocol == httpProtocol:
			return errHTTP
		case protocol != routeProtocol:
			return errUnknownProtocol
		case g.plain():
			return nil // failing here would tell the peer that its certificate is bad
		default:
			return g.verify(state)
		}
	}
	line, err := firstLine(ctx, addr, config, "")
	header, _ := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case g.plain() && protocol == routeProtocol:
		return nil, tlsError("it has TLS on routes, and this node has not; " + sameTLSHint)
	case string(header.RecordHeader[:]) == "HTTP/":
		return nil, errHTTP
	default:
		return line, err
	}
}

// explainProbeError explains why a server sent no greeting.
func explainProbeError(ctx context.Context, addr string, g *tlsPolicy, err error) error {
	switch reason := g.explain(err); {
	case reason != nil:
		return reason
	case errors.Is(err, errHTTP), g.plain() && errors.Is(ctx.Err(), context.DeadlineExceeded) && speaksHTTP(ctx, addr):
		return fmt.Errorf("%w; 'kvnode cluster members --addr %s' shows the route address of a node there", errHTTP, addr)
	case errors.Is(err, errUnknownProtocol):
		return err
	default:
		return describeDialError(err)
	}
}

// speaksHTTP reports whether a silent server answers an HTTP request, as a node's HTTP address
// does.
func speaksHTTP(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout/2)
	defer cancel()
	// A node that is merely slow would report any word but CONNECT as an error.
	line, err := firstLine(ctx, addr, nil, "CONNECT / HTTP/1.0\r\n\r\n")
	return err == nil && bytes.HasPrefix(line, []byte("HTTP/"))
}

// greetsWithoutTLS reports whether addr accepts routes without TLS. It sends nothing, so the peer
// does not report a TLS mismatch. It misses a server that is slow to greet.
func greetsWithoutTLS(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout/4)
	defer cancel()
	_, err := firstLine(ctx, addr, nil, "")
	return err == nil
}

// firstLine sends request, which may be empty, to addr and returns the first line of the reply. It
// uses TLS if config is set.
func firstLine(ctx context.Context, addr string, config *tls.Config, request string) ([]byte, error) {
	socket, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	defer func() { _ = socket.Close() }() // nothing was written that could be lost
	stop := context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	conn := socket
	if config != nil {
		conn = tls.Client(socket, config)
	}
	if _, err := io.WriteString(conn, request); err != nil {
		return nil, err // the first write performs the handshake, whose errors need no context
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxGreeting)).ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("read greeting: %w", err)
	}
	return line, nil
}

// describeDialError says briefly why an address did not answer.
func describeDialError(err error) error {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: connection refused; is the node running?", ErrUnreachable)
	case isTimeout(err):
		return fmt.Errorf("%w: no answer within %v", ErrUnreachable, probeTimeout)
	default:
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}
