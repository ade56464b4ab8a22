package httpserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// traced makes a client use net/http's transport.
func traced(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{})
}

func TestAClientSendsTheSameWithAndWithoutNetHTTP(t *testing.T) {
	t.Parallel()
	heard := make(chan string, 2)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Header.Del("Accept-Encoding")
		heard <- fmt.Sprint(r.Method, r.Host, r.RequestURI, r.Header, string(body))
		accepting(w, r)
	}))
	t.Cleanup(node.Close)
	c := clientWith(t, rest.ClientConfig{Addrs: []string{node.URL + "/a%20b/"}, Token: "secret"})
	for _, key := range []string{"k", "..", "a/b c?#%\r\n\xff"} {
		for _, ask := range []func(context.Context){
			func(ctx context.Context) { _, _ = c.Get(ctx, "t", key) },
			func(ctx context.Context) {
				_, _ = c.Put(ctx, "t", []kv.KV{{Key: key}}, rest.IfAbsent(), rest.WithPrevious())
			},
			func(ctx context.Context) { _, _ = c.Put(ctx, "t", []kv.KV{{Key: key, Value: []byte(key)}}) },
			func(ctx context.Context) { _, _ = c.Delete(ctx, "t", []string{key}) },
			func(ctx context.Context) { _, _ = c.Delete(ctx, "t", []string{key, "other"}) },
		} {
			ask(traced(t.Context()))
			ask(t.Context())
			want := <-heard
			require.Equal(t, want, <-heard)
		}
	}
	_, err := c.Delete(t.Context(), "t", []string{"k"}, rest.WithContext("a\r\nIf-Match: *"))
	require.ErrorIs(t, err, rest.ErrBadRequest)
}

func TestAClientUnderstandsTheSameWithAndWithoutNetHTTP(t *testing.T) {
	t.Parallel()
	const ok, sized = "HTTP/1.1 200 OK\r\n", "Content-Length: 11\r\n\r\n" + `{"acked":3}`
	for _, answer := range []string{
		ok + sized, ok + "Connection: close\r\n" + sized, ok + "\r\n" + `{"acked":3}`, "HTTP/1.1 103 Early Hints\r\n\r\n" + ok + sized,
		ok + "Transfer-Encoding: chunked\r\nContent-Length: 12\r\n\r\n2\r\n{}\r\n0\r\n\r\n", ok + "A: " + strings.Repeat("b", 17_000) + "\r\n" + sized,
		ok + sized[:25], ok + "Content-Length: 2\r\n" + sized, ok, "", "INFO {}\r\n", "HTTP/1.1 502 Bad Gateway\r\n" + sized,
		"HTTP/1.1 307 Elsewhere\r\nConnection: close\r\nLocation: /readyz\r\n" + sized, "HTTP/1.1 201 Created\r\nLocation: /k\r\n" + sized,
	} {
		node := newFakeNode(t, accepting, func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, answer)
			_ = conn.Close()
		})
		outcome := func(ctx context.Context) string {
			written, err := patientClient(t, node.URL).Put(ctx, "t", []kv.KV{{Key: "k"}})
			if err != nil {
				return rest.ProblemOf(err).Code
			}
			return fmt.Sprint(written)
		}
		require.Equal(t, outcome(traced(t.Context())), outcome(t.Context()), answer)
		require.EqualValues(t, 2, node.asked.Load())
	}
}

func TestValuesAroundTheLimitsOfTheFastPathArriveIntact(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := patientClient(t, addr)
	for _, size := range []int{4 << 10, 8 << 10, 16<<10 - 1, 64 << 10, 128 << 10, 128<<10 + 1} {
		for i := range httpserver.HijackAfter + 2 {
			want := strings.Repeat(fmt.Sprint("abcdef", i), size/7+1)[:size]
			_, err := client.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte(want)}})
			require.NoError(t, err)
			got, err := store.Get(t.Context(), "t", "k")
			require.NoError(t, err)
			require.Equal(t, want, string(got.Value))
		}
	}
}

func TestOnlyAReadIsSentAgainWhenAKeptConnectionBreaks(t *testing.T) {
	t.Parallel()
	for want, ask := range map[int32]func(context.Context, *rest.Client) error{
		1: putOne,
		2: func(ctx context.Context, c *rest.Client) error { _, err := c.Tables(ctx); return err },
	} {
		node := newFakeNode(t, accepting, accepting)
		client := patientClient(t, node.URL)
		require.NoError(t, ask(t.Context(), client))
		node.act(accepting, dies)
		require.ErrorIs(t, ask(t.Context(), client), rest.ErrUnreachable)
		require.Equal(t, 1+want, node.asked.Load())
	}
}

func TestARequestThatIsGivenUpTakesItsConnectionAlong(t *testing.T) {
	t.Parallel()
	node := newFakeNode(t, accepting, accepting)
	client := patientClient(t, node.URL)
	require.NoError(t, putOne(t.Context(), client))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	gone := make(chan struct{})
	node.act(accepting, func(w http.ResponseWriter, r *http.Request) {
		cancel()
		saysNothing(w, r)
		close(gone)
	})
	require.ErrorIs(t, putOne(ctx, client), context.Canceled)
	<-gone
	node.act(accepting, accepting)
	require.ErrorIs(t, putOne(ctx, client), context.Canceled)
	require.NoError(t, putOne(t.Context(), client))
	require.EqualValues(t, 3, node.asked.Load())
}

func TestValueReadsTheBytesAlone(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := patientClient(t, addr)
	_, err := client.Value(t.Context(), "t", "k")
	require.ErrorIs(t, err, kv.ErrNotFound)
	for _, want := range []string{"", "\xff\r\n\r\n", strings.Repeat("v", 100<<10)} {
		_, err := store.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte(want)}}, kv.WriteOptions{})
		require.NoError(t, err)
		got, err := client.Value(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	_, err = patientClient(t, newFakeNode(t, accepting, accepting).URL).Value(t.Context(), "t", "k")
	require.ErrorIs(t, err, rest.ErrBadAnswer, "the page of some web server is no value")
}

func TestTheTransportKeepsTheConnectionsOf256Writers(t *testing.T) {
	t.Parallel()
	const writers = 256
	var arrived, done sync.WaitGroup
	arrived.Add(writers)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		arrived.Done()
		arrived.Wait()
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	client := patientClient(t, server.URL) // the handler would count a probe as a writer
	kept := make(chan error, writers)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{PutIdleConn: func(err error) { kept <- err }})
	errs := make([]error, writers)
	for i := range writers {
		done.Go(func() { errs[i] = client.ClearTable(ctx, "t") })
	}
	done.Wait()
	require.NoError(t, errors.Join(errs...))
	close(kept)
	require.NotEmpty(t, kept)
	for err := range kept {
		require.NoError(t, err)
	}
}
