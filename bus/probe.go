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
	// maxGreeting bounds the first line that a server may say, in bytes.
	maxGreeting = 64 << 10
	// httpProtocol is what HTTPS calls itself in a handshake.
	httpProtocol = "http/1.1"
)

var errStranger = fmt.Errorf("%w: something else answers there", ErrNotNode)

// probe asks addr who it is, in the way a route does: after the handshake, if routes have TLS, a
// server greets first. It returns the server's name if that is another node of this cluster.
func (n *NATS) probe(ctx context.Context, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	g, greeting := n.guard.Load(), tlsGreeting
	if g.plain() {
		greeting = plainGreeting
	}
	line, err := greeting(ctx, addr, g)
	if err != nil {
		return "", whyNot(ctx, addr, g, err)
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
		return "", "", errStranger
	}
	return info.Name, info.Cluster, nil
}

// plainGreeting returns what addr says to the first word of a route. A server with TLS hangs up on
// that, and is asked again with a handshake.
func plainGreeting(ctx context.Context, addr string, g *guard) ([]byte, error) {
	line, err := firstLine(ctx, addr, nil, "CONNECT ")
	if err == nil || isTimeout(err) || errors.Is(err, syscall.ECONNREFUSED) {
		return line, err
	}
	if _, known := tlsGreeting(ctx, addr, g); errors.Is(known, ErrTLS) || errors.Is(known, errHTTP) {
		return nil, known
	}
	return nil, err
}

// tlsGreeting returns what addr says after a handshake. A plain node only finds out who is there.
func tlsGreeting(ctx context.Context, addr string, g *guard) ([]byte, error) {
	config := g.config()
	if g.plain() {
		config = &tls.Config{InsecureSkipVerify: true} // it has no certificate, and is not let in
	}
	var protocol string
	config.NextProtos = []string{routeProtocol, httpProtocol}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		switch protocol = state.NegotiatedProtocol; {
		case protocol == httpProtocol:
			return errHTTP
		case protocol != routeProtocol:
			return errStranger
		case g.plain():
			return nil // to break off here would tell the other node that its certificate is wrong
		default:
			return g.verify(state)
		}
	}
	line, err := firstLine(ctx, addr, config, "")
	header, _ := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case g.plain() && protocol == routeProtocol:
		return nil, misfit("it has TLS on routes, and this node has not; " + sameTLSHint)
	case string(header.RecordHeader[:]) == "HTTP/":
		return nil, errHTTP
	default:
		return line, err
	}
}

// whyNot says why a server did not greet.
func whyNot(ctx context.Context, addr string, g *guard, err error) error {
	switch reason := g.explain(err); {
	case reason != nil:
		return reason
	case errors.Is(err, errHTTP), g.plain() && errors.Is(ctx.Err(), context.DeadlineExceeded) && speaksHTTP(ctx, addr):
		return fmt.Errorf("%w; 'kvnode cluster members --addr %s' shows the route address of a node there", errHTTP, addr)
	case errors.Is(err, errStranger):
		return err
	default:
		return describe(err)
	}
}

// speaksHTTP reports whether a silent server waits for a request, as the HTTP address of a node does.
func speaksHTTP(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout/2)
	defer cancel()
	line, err := firstLine(ctx, addr, nil, "CONNECT / HTTP/1.0\r\n\r\n") // a node that is merely slow would report any other word
	return err == nil && bytes.HasPrefix(line, []byte("HTTP/"))
}

// greetsUnasked reports whether addr has plain routes. It sends nothing, so no node takes it for a
// caller that does not fit. One that is slow to greet is missed.
func greetsUnasked(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout/4)
	defer cancel()
	_, err := firstLine(ctx, addr, nil, "")
	return err == nil
}

// firstLine returns the first line that addr says: over TLS if config is set, to a request if one is given.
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
		return nil, err // the handshake is part of the first write, and its errors speak for themselves
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxGreeting)).ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("read greeting: %w", err)
	}
	return line, nil
}

// describe says in a few words why addr did not answer.
func describe(err error) error {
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
