package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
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

func validPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && n > 0
}
