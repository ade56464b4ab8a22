package plain

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const upgraded = "HTTP/1.1 101 Switching Protocols\r\n" + upgradeFields + lineEnd

// framePeer is the end of a connection that a test operates.
type framePeer struct {
	net.Conn

	t  *testing.T
	in *bufio.Reader
}

func newFramePeer(t *testing.T, conn net.Conn) framePeer {
	t.Helper()
	t.Cleanup(func() { _ = conn.Close() })
	return framePeer{conn, t, bufio.NewReaderSize(conn, maxFrameBytes)}
}

func (p framePeer) send(kind frameKind, id uint64, payload string) {
	_, err := p.Write(frame{kind, id, []byte(payload)}.appendTo(nil))
	require.NoError(p.t, err)
	synctest.Wait()
}

func (p framePeer) expect(kind frameKind, id uint64) (payload string) {
	f, err := readFrame(p.in)
	require.NoError(p.t, err)
	require.Equal(p.t, frame{kind: kind, id: id}, frame{kind: f.kind, id: f.id})
	return string(f.payload)
}

func (p framePeer) expectEOF() {
	_, err := readFrame(p.in)
	require.ErrorIs(p.t, err, io.EOF)
}

// pipeClient is a client whose connections end at the test.
type pipeClient struct {
	*Client

	t      *testing.T
	dialed chan net.Conn
}

func newPipeClient(t *testing.T) pipeClient {
	t.Helper()
	dialed := make(chan net.Conn, 8)
	return pipeClient{&Client{Host: "a", MultiplexTarget: "/m", Dial: func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		dialed <- far
		return near, nil
	}}, t, dialed}
}

// write starts a write. The channel receives its error.
func (c pipeClient) write(ctx context.Context, timeout time.Duration) <-chan error {
	result := make(chan error, 1)
	go func() {
		resp, err := c.doMultiplexed(ctx, Request{Method: http.MethodPut, Target: "/k", Patience: timeout})
		if err == nil {
			_, err = io.ReadAll(resp.Body)
			err = errors.Join(err, resp.Body.Close())
		}
		result <- err
	}()
	synctest.Wait()
	return result
}

// answerUpgrade makes a write that causes an upgrade, and responds to that.
func (c pipeClient) answerUpgrade(response string) framePeer {
	require.ErrorIs(c.t, <-c.write(c.t.Context(), time.Second), errNotStarted, "a write does not wait for the upgrade")
	server := newFramePeer(c.t, <-c.dialed)
	offer, err := http.ReadRequest(server.in)
	require.NoError(c.t, err)
	require.True(c.t, OffersMultiplexing(offer))
	_, err = io.WriteString(server, response)
	require.NoError(c.t, err)
	synctest.Wait()
	return server
}

func TestOnlyWritesThatTheServerHasDeclinedMayBeSentAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(server framePeer)
		want error
	}{
		"declined":  {func(s framePeer) { s.send(frameDeclined, 1, "") }, errNotStarted},
		"closed":    {func(s framePeer) { s.send(frameClosed, 0, "") }, errNotStarted},
		"broken":    {func(s framePeer) { _ = s.Close() }, io.ErrUnexpectedEOF},
		"aborted":   {func(s framePeer) { s.send(frameEnd, 1, "") }, io.ErrUnexpectedEOF},
		"malformed": {func(s framePeer) { s.send(99, 1, "") }, errBadFrame},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := newPipeClient(t)
			server := client.answerUpgrade(upgraded)
			first, second := client.write(t.Context(), 0), client.write(t.Context(), 0)
			server.expect(frameRequest, 1)
			server.expect(frameRequest, 2)
			server.send(frameResponse, 2, "HTTP/1.1 200 OK\r\nContent-")
			server.send(frameResponse, 2, "Length: 0\r\n\r\n")
			server.send(frameEnd, 2, "")
			require.NoError(t, <-second, name)
			c.end(server)
			require.ErrorIs(t, <-first, c.want, name)
		})
	}
}

func TestAWriteThatAClosingServerDeclinesIsNotSentToItAgain(t *testing.T) {
	t.Parallel()
	for kind, id := range map[frameKind]uint64{frameDeclined: 1, frameClosed: 0} {
		synctest.Test(t, func(t *testing.T) {
			client := newPipeClient(t)
			server := client.answerUpgrade(upgraded)
			client.numWrites.Store(minConcurrentWrites)
			var wasSent bool
			var err error
			go func() {
				_, wasSent, err = client.Do(t.Context(), Request{Method: http.MethodPut, Target: "/k", MayMultiplex: true}) //nolint:bodyclose // it fails
			}()
			server.expect(frameRequest, 1)
			server.send(kind, id, payloadClosing)
			require.ErrorIs(t, err, errClosing)
			require.False(t, wasSent, "another node may get it")
			require.Empty(t, client.dialed)
		})
	}
}

func TestTheClientFollowsAServerThatChangesItsRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client := newPipeClient(t)
		client.answerUpgrade(upgraded).send(frameClosed, 0, "")
		<-time.After(upgradeInterval)
		client.answerUpgrade("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n").expectEOF()
		<-time.After(refusedUpgradeInterval - 1)
		require.ErrorIs(t, <-client.write(t.Context(), 0), errNotStarted)
		require.Empty(t, client.dialed)
		<-time.After(1)
		server := client.answerUpgrade(upgraded)
		result := client.write(t.Context(), 0)
		server.expect(frameRequest, 1)
		client.CloseIdle()
		server.send(frameResponse, 1, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		server.send(frameEnd, 1, "")
		require.NoError(t, <-result)
		server.expectEOF()
	})
}

func TestCallersLeaveAConnectionThatIsStuck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, errFrozen := newPipeClient(t), errors.New("frozen")
		client.AwaitFailure = func(context.Context) error { return errFrozen }
		client.answerUpgrade(upgraded) // and reads nothing
		ctx, cancel := context.WithTimeout(t.Context(), silenceTimeout/2)
		defer cancel()
		began := time.Now()
		require.ErrorIs(t, <-client.write(ctx, 0), context.DeadlineExceeded)
		require.Equal(t, silenceTimeout/2, time.Since(began))
		require.ErrorIs(t, <-client.write(t.Context(), silenceTimeout), errFrozen)
		client.answerUpgrade(upgraded)
	})
}

func TestWritesFailOnceTheirConnectionIgnoresPings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client := newPipeClient(t)
		server := client.answerUpgrade(upgraded)
		var results []<-chan error
		for id := range uint64(maxCalls) {
			results = append(results, client.write(t.Context(), 0))
			server.expect(frameRequest, id+1)
		}
		require.ErrorIs(t, <-client.write(t.Context(), 0), errNotStarted, "the connection is full")
		for range 2 * maxPings {
			server.expect(framePing, 0)
			server.send(framePing, 0, "")
		}
		require.Empty(t, results[0])
		for _, result := range results {
			require.ErrorIs(t, <-result, errSilent)
		}
	})
}

// waitingStream responds with the path. A request for /slow waits for resume or its context.
type waitingStream struct {
	resume             chan struct{}
	numOpen, numServed atomic.Int64
}

func (s *waitingStream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.numServed.Add(1)
	if r.URL.Path == "/slow" {
		select {
		case <-s.resume:
		case <-r.Context().Done():
		}
	}
	_, _ = io.WriteString(w, r.URL.Path)
}

func (*waitingStream) Takes(r *http.Request) bool { return r.Method == http.MethodPut }

func (s *waitingStream) Close() { s.numOpen.Add(-1) }

// serveMultiplexed returns a multiplexed connection that has room for so many streams.
func serveMultiplexed(t *testing.T, maxStreams int64) (framePeer, *Multiplexed, *waitingStream) {
	t.Helper()
	near, far := net.Pipe()
	stream, accepted := &waitingStream{resume: make(chan struct{})}, make(chan *Multiplexed, 1)
	server := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m, _ := Multiplex(w, r)
		accepted <- m
		m.Serve(MultiplexConfig{IdleTimeout: time.Minute, WriteTimeout: time.Second, NewStream: func(ctx context.Context) (Stream, context.Context) {
			if stream.numOpen.Load() == maxStreams {
				return nil, ctx
			}
			stream.numOpen.Add(1)
			return stream, ctx
		}})
	})}
	_ = server.Serve(&oneConnListener{waiting: far})
	t.Cleanup(func() {
		synctest.Wait()
		require.Zero(t, stream.numOpen.Load())
	})
	client := newFramePeer(t, near)
	_, err := io.WriteString(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	require.NoError(t, err)
	_, err = client.in.Discard(len(upgraded))
	require.NoError(t, err)
	return client, <-accepted, stream
}

func putOf(path string) string { return "PUT " + path + " HTTP/1.1\r\nHost: a\r\n\r\n" }

func TestTheServerNeverStartsWhatItDeclines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, server, stream := serveMultiplexed(t, 2)
		for _, request := range []string{
			"", putOf("/k") + putOf("/k"), "GET /k HTTP/1.1\r\nHost: a\r\n\r\n", "PUT /k HTTP/1.1\r\nHost: b\r\n\r\n",
			"PUT /k HTTP/1.1\r\nHost: a\r\nAuthorization: x\r\n\r\n", "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n",
		} {
			client.send(frameRequest, 1, request)
			client.expect(frameDeclined, 1)
		}
		client.send(frameRequest, 2, putOf("/slow"))
		client.send(frameRequest, 3, putOf("/slow"))
		client.send(frameRequest, 4, putOf("/k"))
		client.expect(frameDeclined, 4)
		client.send(frameCancel, 3, "")
		client.expect(frameResponse, 3)
		client.expect(frameEnd, 3)

		server.Drain()
		client.send(frameRequest, 5, putOf("/k"))
		client.expect(frameDeclined, 5)
		close(stream.resume)
		require.Contains(t, client.expect(frameResponse, 2), "/slow")
		client.expect(frameEnd, 2)
		client.expect(frameClosed, 0)
		client.send(frameRequest, 6, putOf("/k"))
		client.expectEOF()
		require.EqualValues(t, 2, stream.numServed.Load())
	})
}

func TestOneConnectionHasBoundedWorkInProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, _, _ := serveMultiplexed(t, 4*maxCalls)
		for id := range uint64(2*maxCalls + 1) {
			client.send(frameRequest, id, putOf("/slow"))
		}
		client.expect(frameDeclined, 2*maxCalls)
		client.send(framePing, 0, "")
		client.expect(framePing, 0)
	})
	synctest.Test(t, func(t *testing.T) {
		client, _, stream := serveMultiplexed(t, 4*maxCalls)
		for id := range uint64(maxCalls) { // and reads no response
			go func() {
				_, _ = client.Write(frame{frameRequest, id, []byte(putOf("/" + strings.Repeat("k", 4<<10)))}.appendTo(nil))
			}()
			if synctest.Wait(); stream.numServed.Load() <= int64(id) { //nolint:gosec // it is small
				break
			}
		}
		require.Less(t, stream.numServed.Load(), int64(10))
	})
}

func TestTheServerEndsAConnectionThatIdlesStallsOrIsMalformed(t *testing.T) {
	t.Parallel()
	for _, misbehave := range []func(framePeer){
		func(c framePeer) { c.send(frameRequest, 1, putOf("/k")) }, // the ID is in use
		func(c framePeer) { c.send(frameEnd, 1, "") },
		func(c framePeer) { _, _ = io.WriteString(c, strings.Repeat("\xff", frameHeaderBytes)) },
		func(c framePeer) {
			c.send(frameRequest, 2, putOf("/k"))
			<-time.After(2 * time.Second)
		},
		func(c framePeer) {
			<-time.After(time.Minute + time.Second)
			c.send(frameCancel, 1, "")
			c.expect(frameResponse, 1)
			c.expect(frameEnd, 1)
			c.expect(frameClosed, 0)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, _, _ := serveMultiplexed(t, 2)
			client.send(frameRequest, 1, putOf("/slow"))
			misbehave(client)
			client.expectEOF()
		})
	}
}
