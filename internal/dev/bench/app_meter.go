package main

// What the rows of an application measure: times, the server's work, and the bytes of its browsers.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// appMeter measures the operations of one round. It does nothing after the first error.
type appMeter struct {
	*application

	millis, cpu, bytes spread
	err                error
}

// time runs an operation. Its CPU time and bytes include what follows until the server is quiet, such as new polls.
func (m *appMeter) time(ctx context.Context, operation func(context.Context) error) {
	if m.err != nil {
		return
	}
	before, beforeErr := processorTime(m.site.pids()...)
	traffic, began := m.traffic.Load(), time.Now()
	err := operation(ctx)
	m.millis = m.millis.with(micros(time.Since(began)) / 1000)
	quietErr := m.site.awaitQuiet(ctx)
	after, afterErr := processorTime(m.site.pids()...)
	m.cpu = m.cpu.with(micros(after - before))
	m.bytes = m.bytes.with(float64(m.traffic.Load() - traffic))
	m.err = errors.Join(beforeErr, err, quietErr, afterErr)
}

func (m *appMeter) figures() figures {
	return figures{elapsed: m.millis.Median, serverCPU: m.cpu.Median, clientWire: m.bytes.Median}
}

// appLink has the HTTP connections of one browser.
type appLink struct {
	*http.Client

	// url begins that of every request, and header is sent with it.
	url    string
	header http.Header
}

// newAppLink returns a link that adds the bytes of both directions to traffic.
func newAppLink(traffic *atomic.Int64) *appLink {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return meteredConn{conn, traffic}, nil
	}
	return &appLink{Client: &http.Client{Transport: &http.Transport{DialContext: dial}}, header: http.Header{}}
}

// open sends a request with further headers, and returns the body of a successful response.
func (l *appLink) open(ctx context.Context, method, path string, more http.Header, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, l.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, l.header)
	maps.Copy(request.Header, more)
	response, err := l.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		said, err := io.ReadAll(response.Body)
		return nil, errors.Join(fmt.Errorf("%s %s: %s: %s", method, path, response.Status, said), err, response.Body.Close())
	}
	return response.Body, nil
}

// call is like open, but reads the body.
func (l *appLink) call(ctx context.Context, method, path string, more http.Header, body []byte) ([]byte, error) {
	response, err := l.open(ctx, method, path, more, body)
	if err != nil {
		return nil, err
	}
	answer, err := io.ReadAll(response)
	return answer, errors.Join(err, response.Close())
}

type meteredConn struct {
	net.Conn

	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}
