package plain

import (
	"crypto/tls"
	"errors"
	"net"
)

// Original returns the connection that was first accepted, however often it has been hijacked and
// returned.
func Original(conn net.Conn) net.Conn {
	conn, _ = unwrap(conn)
	return conn
}

// returned is a connection given back to net/http. Reads first return the bytes that were read but
// not served.
type returned struct {
	net.Conn

	unread []byte
}

// returnedTLS is a returned connection whose TLS handshake is already done.
type returnedTLS struct {
	returned

	state *tls.ConnectionState
}

// Rewind returns a connection whose reads begin with unread. If state is not nil, net/http takes it for a connection with TLS.
func Rewind(conn net.Conn, unread []byte, state *tls.ConnectionState) net.Conn {
	if state == nil {
		return &returned{conn, unread}
	}
	return &returnedTLS{returned{conn, unread}, state}
}

func unwrap(conn net.Conn) (_ net.Conn, unread []byte) {
	switch c := conn.(type) {
	case *returned:
		return c.Conn, c.unread
	case *returnedTLS:
		return c.Conn, c.unread
	default:
		return conn, nil
	}
}

func (c *returned) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// CloseWrite lets net/http deliver an error response to a client that is still sending.
func (c *returned) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// ConnectionState provides Request.TLS to net/http.
func (c *returnedTLS) ConnectionState() tls.ConnectionState { return *c.state }

// oneConnListener is a listener that yields a single connection.
type oneConnListener struct {
	addr    net.Addr
	waiting net.Conn
}

func (l *oneConnListener) Addr() net.Addr { return l.addr }

func (l *oneConnListener) Close() error { return nil }

func (l *oneConnListener) Accept() (net.Conn, error) {
	conn := l.waiting
	if conn == nil {
		return nil, net.ErrClosed
	}
	l.waiting = nil
	return conn, nil
}
