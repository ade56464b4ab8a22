// Package httpport opens and closes the port of the HTTP API, for a node or a read replica.
package httpport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/internal/server/httpserver"
)

// None is the address that turns HTTP off.
const None = "-"

// closeTimeout is how long the requests in progress may take when a server closes.
const closeTimeout = 2 * time.Second

// Port is a listener with its server. The zero value is that of a node without HTTP.
type Port struct {
	// Addr is the address of the listener.
	Addr   string
	Server *httpserver.Server

	listener net.Listener
	serving  sync.WaitGroup
	err      error // of Server.Serve
}

// Open listens and creates the server, which answers nothing before Serve.
func (p *Port) Open(addr string, config httpserver.Config) error {
	listener, err := Listen(addr)
	if listener == nil {
		return err
	}
	server, err := httpserver.NewServer(config)
	if err != nil {
		return errors.Join(fmt.Errorf("HTTP: %w", err), listener.Close())
	}
	p.Addr, p.listener, p.Server = listener.Addr().String(), listener, server
	return nil
}

// Listen returns nil for the address that turns HTTP off.
func Listen(addr string) (net.Listener, error) {
	if addr == None {
		return nil, nil
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("HTTP address %s is in use: stop the process that listens there, or choose another with --http (Config.HTTP): %w", addr, err)
	case err != nil:
		return nil, fmt.Errorf("listen for HTTP on %s: %w", addr, err)
	}
	return l, nil
}

// Serve answers requests in the background until Close.
func (p *Port) Serve() {
	if listener := p.listener; listener != nil {
		p.serving.Go(func() { p.err = p.Server.Serve(listener) })
	}
}

// Close lets the requests in progress finish. Further calls do nothing.
func (p *Port) Close() error {
	if p.listener == nil {
		return nil
	}
	err := CloseServer(p.Server)
	p.serving.Wait()
	_ = p.listener.Close() // in case the server never got it
	p.listener = nil
	return errors.Join(err, p.err)
}

// CloseServer does not count cutting off slow clients as an error.
func CloseServer(s *httpserver.Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
