package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/bus"
)

// floor is round trips of usualSize bytes to another process that stores nothing.
type floor struct{ clients int }

const echoID = "echo"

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
	c := crowd{clients: make([]operation, f.clients), timeEvery: 1}
	for i := range c.clients {
		switch s.System {
		case tcpSystem:
			c.clients[i], err = dialTCP(ctx, addr)
		case busSystem:
			c.clients[i], err = dialBus(ctx, s, addr)
		default:
			c.clients[i] = dialHTTP(ctx, addr)
		}
		if err != nil {
			return nil, err
		}
	}
	return c.measure(s)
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
			return fmt.Errorf("an answer of %d bytes", n)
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

func dialBus(ctx context.Context, s *site, addr string) (operation, error) {
	b, err := bus.Open(ctx, bus.Config{ID: "client", Route: loopback + ":0", Join: []string{addr}})
	if err != nil {
		return nil, err
	}
	echoes, payload := make(chan int, 1), newValue(usualSize)
	b.Listen(func(_ string, _ int, echo []byte) { echoes <- len(echo) })
	trip := func(ctx context.Context, payload []byte) error {
		if err := b.Send(echoID, bus.LaneControl, payload); err != nil {
			return err
		}
		for size := 0; size != len(payload); { // late echoes of probes are shorter
			select {
			case size = <-echoes:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	}
	// What is sent before the route stands is lost.
	return func() error { return trip(ctx, payload) }, s.await(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		return trip(ctx, payload[:1])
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
