package memorytest_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// outcome classifies a response of either protocol.
type outcome string

const (
	done       outcome = "done"
	absent     outcome = "absent"
	memoryFull outcome = "memory full"
	overloaded outcome = "overloaded"
	tooLarge   outcome = "too large"
	// cutOff means that the node closed the connection while a large request or response was being sent.
	cutOff outcome = "cut off"
	// unavailable means that the network split prevented the request, or left its result in doubt.
	unavailable outcome = "unavailable"
	failed      outcome = "failed"
)

func (o outcome) isRefusal() bool { return o == memoryFull || o == overloaded || o == tooLarge }

// response describes an answer without keeping it.
type response struct {
	outcome  outcome
	start    string // of the body, or the error
	checksum uint32 // of the whole body, or of a bulk string
	// delay is the time from the end of the request to the start of the response.
	delay time.Duration
}

func (r response) String() string { return fmt.Sprintf("%s: %.300q", r.outcome, r.start) }

func (r response) err() error {
	if r.outcome == done {
		return nil
	}
	return errors.New(r.String())
}

const requestTimeout = 2 * time.Minute

// send makes one HTTP request. headers are pairs of a name and a value.
func (c *cluster) send(ctx context.Context, n *node, method, path string, body []byte, headers ...string) response {
	var written atomic.Pointer[time.Time]
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(info httptrace.WroteRequestInfo) {
		if now := time.Now(); info.Err == nil {
			written.Store(&now)
		}
	}})
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.http+path, bytes.NewReader(body))
	if err != nil {
		return response{outcome: failed, start: err.Error()}
	}
	req.Header.Set("User-Agent", "memorytest")
	if c.login != "" {
		req.Header.Set("Authorization", c.login)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := c.client.Do(req)
	if err != nil {
		if written.Load() == nil && len(body) > mib {
			return response{outcome: cutOff, start: err.Error()}
		}
		return response{outcome: failed, start: err.Error()}
	}
	defer func() { _ = res.Body.Close() }()
	var r response
	if at := written.Load(); at != nil {
		r.delay = time.Since(*at)
	}
	if err := r.read(res.Body); err != nil {
		return response{outcome: cutOff, start: err.Error()}
	}
	r.outcome = httpOutcome(res.StatusCode, r.start)
	return r
}

func (r *response) read(body io.Reader) error {
	var start strings.Builder
	sum := crc32.NewIEEE()
	if _, err := io.Copy(io.MultiWriter(&start, sum), io.LimitReader(body, 4096)); err != nil {
		return err
	}
	_, err := io.Copy(sum, body)
	r.start, r.checksum = start.String(), sum.Sum32()
	return err
}

func httpOutcome(status int, body string) outcome {
	switch {
	case status < http.StatusMultipleChoices:
		return done
	case status == http.StatusRequestEntityTooLarge:
		return tooLarge
	case strings.Contains(body, `"not_found"`):
		return absent
	case strings.Contains(body, `"memory_full"`):
		return memoryFull
	case strings.Contains(body, `"overloaded"`):
		return overloaded
	case status > http.StatusInternalServerError:
		return unavailable
	}
	return failed
}

// must sends a request to the first node until it succeeds.
func (c *cluster) must(t *testing.T, method, path string, body []byte) {
	t.Helper()
	await(t, 20*time.Second, method+" "+path, func() error { return c.send(t.Context(), c.nodes[0], method, path, body).err() })
}

// stall opens a connection, sends a request, and never reads the response.
func stall(t *testing.T, addr string, request []byte) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	_, err = conn.Write(request)
	require.NoError(t, err)
	return conn
}

// sendRedis runs one encoded command in a database, on a connection of its own.
func sendRedis(ctx context.Context, n *node, database string, command []byte) response {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.resp)
	if err != nil {
		return response{outcome: failed, start: err.Error()}
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(requestTimeout)) // it fails only if the connection is closed
	_, sendErr := (&net.Buffers{resp.AppendCommand(nil, "SELECT", database), command}).WriteTo(conn)
	written, in := time.Now(), bufio.NewReader(conn)
	r, err := readRedis(in)
	if err == nil && r.outcome == done {
		_, _ = in.Peek(1) // an error is met again below
		delay := time.Since(written)
		r, err = readRedis(in)
		r.delay = delay
	}
	switch {
	case err != nil && sendErr != nil:
		return response{outcome: cutOff, start: sendErr.Error()}
	case err != nil:
		return response{outcome: failed, start: err.Error()}
	}
	return r
}

// readRedis reads one reply. Of an array, it returns the last element.
func readRedis(in *bufio.Reader) (r response, err error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return r, err
	}
	r = response{outcome: done, start: line}
	size, _ := strconv.Atoi(strings.TrimSpace(line[1:])) // only some replies have one
	switch {
	case line[0] == '-':
		r.outcome = redisOutcome(line)
	case line[0] == '$' && size < 0:
		r.outcome = absent
	case line[0] == '$':
		err = r.read(io.LimitReader(in, int64(size)))
		_, endErr := in.Discard(len("\r\n"))
		err = cmp.Or(err, endErr)
	case line[0] == '*':
		for ; size > 0 && err == nil; size-- {
			r, err = readRedis(in)
		}
	}
	return r, err
}

func redisOutcome(line string) outcome {
	switch {
	case strings.Contains(line, "overloaded"):
		return overloaded
	case strings.HasPrefix(line, "-OOM"):
		return memoryFull
	case strings.Contains(line, "too large"), strings.Contains(line, "too many"), strings.Contains(line, "Protocol error"):
		return tooLarge
	case strings.HasPrefix(line, "-ERR"):
		return failed
	}
	return unavailable
}
