package main

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// floor is round trips of usualSize bytes to another process that stores nothing.
type floor struct{ clients int }

const echoID = "echo"

// These put a value with rest.Client to a httpserver.Server whose store does nothing. The callers share one
// client, or have one each and so share no connection.
const restSystem, restApartSystem = "rest", "rest-apart"

func (f floor) row(title string) row {
	return row{section: "Floors: the transport alone", title: title, measure: f.measure}
}

func (f floor) measure(ctx context.Context, s *site) (figures, error) {
	addr, err := s.ports.reserve()
	if err != nil {
		return nil, err
	}
	if err := s.serve(ctx, addr, thisProgram, roleFloor, s.System, addr); err != nil {
		return nil, err
	}
	dial, err := dialerOf(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	c := crowd{clients: make([]operation, f.clients), timeEvery: 1}
	for i := range c.clients {
		if c.clients[i], err = dial(byte(i)); err != nil {
			return nil, err
		}
	}
	return c.measure(s)
}

// dialer returns the operation of the client with the given number.
type dialer func(client byte) (operation, error)

func dialerOf(ctx context.Context, s *site, addr string) (dialer, error) {
	switch s.System {
	case tcpSystem:
		return func(byte) (operation, error) { return dialTCP(ctx, addr) }, nil
	case busSystem:
		return openBus(ctx, s, addr)
	case restSystem:
		put, err := dialREST(ctx, addr)
		return func(byte) (operation, error) { return put, nil }, err
	case restApartSystem:
		return func(byte) (operation, error) { return dialREST(ctx, addr) }, nil
	default:
		return func(byte) (operation, error) { return dialHTTP(ctx, addr), nil }, nil
	}
}

func dialREST(ctx context.Context, addr string) (operation, error) {
	client, err := rest.NewClient(addr)
	kvs := []kv.KV{{Key: "key", Value: newValue(usualSize)}}
	return func() error {
		_, err := client.Put(ctx, table, kvs, rest.WithAck(kv.AckAll))
		return err
	}, err
}

// emptyStore acknowledges every put, with a context of the usual length.
type emptyStore struct {
	resttest.Stub

	written kv.Written
}

func (emptyStore) Ready() bool { return true }

func (s emptyStore) Put(context.Context, string, []kv.KV, kv.WriteOptions) (kv.Written, error) {
	return s.written, nil
}

func dialTCP(ctx context.Context, addr string) (operation, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	payload := newValue(usualSize)
	return func() error {
		if _, err := conn.Write(payload); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, payload)
		return err
	}, err
}

func dialHTTP(ctx context.Context, addr string) operation {
	client, url := &http.Client{Transport: new(http.Transport)}, "http://"+addr
	return func() error {
		n, err := fetch(ctx, client, url)
		if err == nil && n != usualSize {
			return wrongResultf("an answer has %d bytes instead of %d", n, usualSize)
		}
		return err
	}
}

// fetch gets a page and returns its size.
func fetch(ctx context.Context, client *http.Client, url string) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Accept-Encoding", "identity")
	answer, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(io.Discard, answer.Body)
	return n, errors.Join(err, answer.Body.Close())
}

// openBus opens the bus that all clients share. A payload starts with its client's number.
func openBus(ctx context.Context, s *site, addr string) (dialer, error) {
	b, err := bus.Open(ctx, bus.Config{ID: "client", Route: loopback + ":0", Join: []string{addr}})
	if err != nil {
		return nil, err
	}
	var echoes [math.MaxUint8 + 1]chan int
	for i := range echoes {
		echoes[i] = make(chan int, 1)
	}
	b.Listen(func(_ string, _ int, echo []byte) { echoes[echo[0]] <- len(echo) })
	trip := func(ctx context.Context, payload []byte) error {
		if err := b.Send(echoID, bus.LaneControl, payload); err != nil {
			return err
		}
		for size := 0; size != len(payload); { // late echoes of probes are shorter
			select {
			case size = <-echoes[payload[0]]:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	}
	dial := func(client byte) (operation, error) {
		payload := newValue(usualSize)
		payload[0] = client
		return func() error { return trip(ctx, payload) }, nil
	}
	// What is sent before the route stands is lost.
	return dial, s.await(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		return trip(ctx, []byte{0})
	})
}

// serveFloor is the other process. It answers until it is killed; its client notices what fails.
func serveFloor(ctx context.Context, system, addr string) error {
	if system == busSystem {
		b, err := bus.Open(ctx, bus.Config{ID: echoID, Route: addr})
		if err != nil {
			return err
		}
		b.Listen(func(from string, lane int, payload []byte) { _ = b.Send(from, lane, payload) })
		<-ctx.Done()
		return b.Close()
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	if system == restSystem || system == restApartSystem {
		server, err := httpserver.NewServer(httpserver.Config{Store: emptyStore{written: kv.Written{Acked: 3, Contexts: []string{strings.Repeat("c", 64)}}}})
		if err != nil {
			return err
		}
		return server.Serve(listener)
	}
	if system == netHTTPSystem {
		value := newValue(usualSize)
		return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(value)
		}))
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		// The wrappers make it read and write as a server does, where io.Copy would splice.
		go func() { _, _ = io.Copy(struct{ io.Writer }{conn}, struct{ io.Reader }{conn}) }()
	}
}
