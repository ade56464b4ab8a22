package plain

import (
	"crypto/tls"
	"errors"
	"net"
)

// Original returns the connection as it was first accepted, however often it was borrowed since.
func Original(conn net.Conn) net.Conn {
	conn, _ = unwrap(conn)
	return conn
}

// returned is a connection that begins with what a Loan has read and not answered.
type returned struct {
	net.Conn

	unread []byte
}

// returnedTLS is one whose handshake is done.
type returnedTLS struct {
	returned

	state *tls.ConnectionState
}

func wrap(conn net.Conn, unread []byte, state *tls.ConnectionState) net.Conn {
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

// CloseWrite lets net/http get a refusal through to a client that is still sending.
func (c *returned) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// ConnectionState is where net/http takes Request.TLS from.
func (c *returnedTLS) ConnectionState() tls.ConnectionState { return *c.state }

// oneConnListener is a listener for one connection.
type oneConnListener struct {
	addr    net.Addr
	waiting net.Conn
}

func (d *oneConnListener) Addr() net.Addr { return d.addr }

func (d *oneConnListener) Close() error { return nil }

func (d *oneConnListener) Accept() (net.Conn, error) {
	conn := d.waiting
	if conn == nil {
		return nil, net.ErrClosed
	}
	d.waiting = nil
	return conn, nil
}
