package httpserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const keysOfT = "/v1/tables/t/keys/"

// echoStore is a store whose responses depend only on the request, and echo it.
type echoStore struct {
	resttest.Stub

	// resume lets a read of the key "slow" end.
	resume chan struct{}
	// tidied counts the reads of the key "untidy" whose context has ended.
	tidied *atomic.Int32
}

func (echoStore) Ready() bool { return true }

func (m echoStore) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	switch key {
	case "absent":
		return kv.Entry{Context: "none"}, kv.ErrNotFound
	case "large":
		return kv.Entry{Value: make([]byte, 100<<10)}, nil
	case "defect":
		panic("defect")
	case "aborted":
		panic(http.ErrAbortHandler)
	case "view":
		return readView(ctx)
	case "untidy":
		context.AfterFunc(ctx, func() { m.tidied.Add(1) })
	case "slow":
		select {
		case <-m.resume:
		case <-ctx.Done():
		}
	}
	return kv.Entry{Key: key, Value: []byte(table + " " + key), Context: key}, ctx.Err()
}

func (echoStore) Put(_ context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	return kv.Written{Acked: numOptions(o), Contexts: []string{fmt.Sprintf("%s.%x", table, kvs[0].Value)}}, nil
}

func (echoStore) Delete(_ context.Context, table string, _ []string, o kv.WriteOptions) (kv.Written, error) {
	return kv.Written{Acked: numOptions(o), Contexts: []string{table}}, nil
}

// numOptions lets an answer show which options have reached the store.
func numOptions(o kv.WriteOptions) (n int) {
	for _, isSet := range []bool{o.Context != "", o.Ack != "", o.Exists != nil, o.TTL != nil, o.Base != nil, o.AllowUnresolved} {
		if isSet {
			n++
		}
	}
	return n
}

func (echoStore) CallCommand(_ context.Context, table string, c kv.FunctionCall, _ kv.WriteOptions) (kv.FunctionResult, error) {
	return kv.FunctionResult{Reply: fmt.Appendf(nil, "%s %v", table, c)}, nil
}

func (echoStore) CallQuery(_ context.Context, table string, _ kv.FunctionCall) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, &kv.FunctionError{Reason: table}
}

// hijackServer serves an echoStore inside a synctest bubble.
type hijackServer struct {
	*httpserver.Server
	echoStore

	listener pipeListener
}

func newHijackServer(t *testing.T, config httpserver.Config) hijackServer {
	t.Helper()
	l := hijackServer{resume: make(chan struct{}), tidied: new(atomic.Int32), listener: make(pipeListener)}
	config.Store = l.echoStore
	var err error
	l.Server, err = httpserver.NewServer(config)
	require.NoError(t, err)
	go func() { _ = l.Serve(l.listener) }()
	t.Cleanup(func() {
		require.NoError(t, l.Close(context.Background()))
		synctest.Wait()
		require.Zero(t, l.Load().Connections)
	})
	return l
}

func (l hijackServer) dial() wire {
	client, accepted := net.Pipe()
	l.listener <- accepted
	return wire{client, bufio.NewReader(client)}
}

// hijacked returns a connection that is on the fast path.
func (l hijackServer) hijacked(t *testing.T, headers ...string) wire {
	t.Helper()
	synctest.Wait()
	w, before := l.dial(), l.NumHijacked()
	w.warmUp(t, headers...)
	synctest.Wait()
	require.Equal(t, before+1, l.NumHijacked())
	return w
}

func (w wire) warmUp(t *testing.T, headers ...string) {
	t.Helper()
	for range httpserver.HijackAfter {
		status, body := w.ask(t, "GET "+keysOfT+"k", headers...)
		require.Equal(t, http.StatusOK, status, toEnd(t, body))
	}
}

// say sends the pieces, and returns once the server is idle.
func (w wire) say(pieces ...string) {
	go func() {
		for _, piece := range pieces {
			_, _ = io.WriteString(w, piece)
		}
	}()
	synctest.Wait()
}

func head(method, key string, lines ...string) string {
	return strings.Join(append([]string{method + " " + keysOfT + key + " HTTP/1.1", "Host: a"}, lines...), "\r\n") + "\r\n\r\n"
}

// callOf returns a request that calls a function.
func callOf(verb string) string {
	const body = `{"plugin":"p","keys":["k"]}`
	return fmt.Sprintf("POST /v1/tables/t/%s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", verb, len(body), body)
}

func TestFunctionCallsUseTheFastPath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{})
		w := l.dial()
		for range httpserver.HijackAfter + 2 {
			w.say(callOf("call"))
			resp, err := http.ReadResponse(w.in, nil)
			require.NoError(t, err)
			require.Contains(t, toEnd(t, resp.Body), `"reply":"t {p [k] [] false}"`)
			require.NoError(t, resp.Body.Close())
		}
		synctest.Wait()
		require.Equal(t, 1, l.NumHijacked())
	})
}

func TestTheFastPathKeepsWholeRequestsAndBacksOffFromSplitOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{})
		put := func(w wire, pieces ...string) (numHijacked int) {
			w.say(pieces...)
			resp, err := http.ReadResponse(w.in, nil)
			require.NoError(t, err)
			require.Contains(t, toEnd(t, resp.Body), strings.Repeat("76", 12_000))
			require.NoError(t, resp.Body.Close())
			synctest.Wait()
			return l.NumHijacked()
		}
		begin, value := head("PUT", "k", "Content-Length: 12000"), strings.Repeat("v", 12_000)
		split := l.hijacked(t)
		for range 2 * httpserver.HijackAfter {
			require.Zero(t, put(split, begin, value))
		}
		require.Equal(t, 1, put(l.hijacked(t), begin+value))
	})
}

// A bar in the input is where one piece ends and the next begins.
func FuzzAHijackedConnectionAnswersAsNetHTTPDoes(f *testing.F) {
	get, put := head("GET", "k"), head("PUT", "k?ack=all", "content-length:3 ")+"abc"
	offer := head("GET", "k", pipelineOffer)
	for _, key := range []string{"absent", "large", "defect", "aborted", "a%2Fb//../c", "a%0D%0Ab", "%zz", "a b", "ä", "a#b", "", "k?siblings=true", "k?x", "k?siblings=;"} {
		f.Add(head("GET", key) + get)
		f.Add(offer + head("GET", key, pipelineOffer) + offer)
	}
	for _, line := range []string{
		`If-None-Match: "k"`, "If-Match: \"a\"\r\nif-match: \"b\"", "Origin: https://app.example", "Origin: https://other.example", "Sec-Fetch-Site: cross-site",
		"Connection: close", "Connection: Keep-Alive", "Expect: 100-continue", "Expect: more", "Host: b", "Upgrade: h2c", "A : b", ": b", "A", "A: \x00",
		"A: b\r\n c", "A: b\nContent-Length: 1", "A: b\rc", "Content-Length: 5", "Content-Length: 05", "Content-Length: +5", "Content-Length:", "Content-Length: 65541",
		"Transfer-Encoding: chunked", "Transfer-Encoding: gzip", "Cookie: " + strings.Repeat("x", 17_000),
		pipelineOffer, strings.ToLower(pipelineOffer), pipelineOffer + "=0", pipelineOffer + ", timeout=5", "Keep-Alive: timeout=5\r\n" + pipelineOffer,
		pipelineOffer + "\r\nConnection: close", "A: kvnode-pipeline",
	} {
		f.Add(head("GET", "k", line) + get)
		f.Add(head("PUT", "k", line, "Content-Length: 5") + "0\r\n\r\n" + get)
	}
	for _, input := range []string{
		put + "|" + get + "|" + head("DELETE", "k") + head("PUT", "k") + put,
		put[:20] + "|" + put[20:], put[:len(put)-1] + "|c" + get, put[:len(put)-1], get + get[:30], put + "\r\n", "G|" + get[1:], "\r\n" + get,
		head("PUT", "k?ack=", fmt.Sprint("Content-Length: ", len(get))) + get,
		head("PUT", "k?refused", fmt.Sprint("Content-Length: ", len(get))) + get + put,
		head("PUT", "k", "Content-Length: 2000") + strings.Repeat("v", 2000) + get,
		strings.Repeat(strings.Repeat(put, 20)+head("HEAD", "k"), 8), head("POST", "k"),
		callOf("call") + callOf("query") + get + callOf("call?ack=all"), callOf("call") + "|\r\n" + get, callOf("query") + "\r\n\r\n\r\n" + get,
		strings.Replace(get, "1.1", "1.0", 1), strings.Replace(get, "Host", "Guest", 1), strings.Replace(get, ": a", ": a/b", 1),
		strings.Replace(get, "/v1", "http://b/v1", 1), strings.ReplaceAll(get, "\r", ""), "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n" + get,
	} {
		f.Add(input)
		f.Add(offer + input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		if strings.Contains(input, "slow") {
			t.Skip("it would never end")
		}
		transcript := func(connect func(*testing.T, hijackServer) wire) (all string) {
			synctest.Test(t, func(t *testing.T) {
				w := connect(t, newHijackServer(t, httpserver.Config{AllowOrigins: []string{"https://app.example"}, MaxBodyBytes: 1000}))
				w.say(strings.Split(get+"|"+input, "|")...)
				// After a minute the deadlines of reading and writing pass together, in either order.
				time.AfterFunc(45*time.Second, func() { _ = w.Close() })
				heard, _ := io.ReadAll(w.in)
				all = string(heard) + "closed at " + time.Now().String()
			})
			return all
		}
		want := transcript(func(_ *testing.T, l hijackServer) wire { l.StopHijacking(); return l.dial() })
		got := transcript(func(t *testing.T, l hijackServer) wire { t.Helper(); return l.hijacked(t) })
		got, reported := withoutReports(strings.ReplaceAll(get+input, "|", ""), got)
		require.Equal(t, want, got)
		if strings.HasPrefix(input, offer) {
			require.Contains(t, reported, 1, "an offer on the fast path got no report")
		}
	})
}

// withoutReports removes the one header that only the fast path sends, and returns the numbers of the
// responses that had it. It does so only where net/http finds that the request was a GET with the
// offer, so that a report in any other response remains as a difference. No time passes during a
// request in a synctest bubble.
func withoutReports(input, transcript string) (_ string, reported []int) {
	const report = "\r\n" + pipelineOffer + "=0\r\n\r\n"
	requests, cleaned := bufio.NewReader(strings.NewReader(input)), ""
	for i := 0; ; i++ {
		request, err := nextRequest(requests)
		if err != nil {
			return cleaned + transcript, reported
		}
		var response string
		response, transcript = cutResponse(transcript, request)
		isOffer := request.Method == http.MethodGet && slices.Contains(request.Header["Keep-Alive"], "kvnode-pipeline")
		if at := strings.Index(response, report); isOffer && at >= 0 && !strings.Contains(response[:at], "\r\n\r\n") {
			response, reported = strings.Replace(response, report, "\r\n\r\n", 1), append(reported, i)
		}
		cleaned += response
	}
}

// nextRequest skips empty lines, and reads a request with its body.
func nextRequest(in *bufio.Reader) (*http.Request, error) {
	for next, _ := in.Peek(1); strings.ContainsAny(string(next), "\r\n"); next, _ = in.Peek(1) {
		_, _ = in.Discard(1)
	}
	request, err := http.ReadRequest(in)
	if err == nil {
		_, err = io.Copy(io.Discard, request.Body)
	}
	return request, err
}

// cutResponse splits a transcript after the final response to a request, or wherever that breaks off.
func cutResponse(transcript string, to *http.Request) (response, rest string) {
	unread := strings.NewReader(transcript)
	in := bufio.NewReader(unread)
	for isFinal := false; !isFinal; {
		r, err := http.ReadResponse(in, to)
		if err != nil {
			break
		}
		_, _ = io.Copy(io.Discard, r.Body)
		_ = r.Body.Close()
		isFinal = r.StatusCode >= http.StatusOK
	}
	end := len(transcript) - unread.Len() - in.Buffered()
	return transcript[:end], transcript[end:]
}

func TestAFastPathRequestEndsWithItsClientAndNoSooner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{})
		leaves, waits, asksOn := l.hijacked(t), l.hijacked(t), l.hijacked(t)
		leaves.say(head("GET", "slow"))
		waits.say(head("GET", "slow"))
		asksOn.say(head("GET", "slow"), head("GET", "next"))
		<-time.After(time.Hour)
		require.Equal(t, 3, l.Load().Requests)
		require.NoError(t, leaves.Close())
		synctest.Wait()
		require.Equal(t, httpserver.Load{Requests: 2, Connections: 2}, l.Load())
		close(l.resume)
		synctest.Wait()
		waits.say(head("GET", "next"))
		heard := make(chan []byte)
		go func() { all, _ := io.ReadAll(waits.in); heard <- all }()
		require.Regexp(t, "(?s)t slow.*t next$", toEnd(t, asksOn.in))
		require.Regexp(t, "(?s)t slow.*t next$", string(<-heard))
	})
}

func TestTheContextOfAFastPathRequestEndsWithItsResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{})
		w := l.hijacked(t)
		for i := range 2 {
			status, body := w.ask(t, "GET "+keysOfT+"untidy")
			require.Equal(t, http.StatusOK, status, toEnd(t, body))
			synctest.Wait()
			require.EqualValues(t, i+1, l.tidied.Load())
		}
	})
}

func TestAHijackedConnectionIsClosedWhenItStallsOrIdles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{RequestTimeout: time.Second})
		l.hijacked(t).say(head("GET", "k"))
		l.hijacked(t).say(head("GET", "large"))
		<-time.After(2 * time.Second)
		require.Zero(t, l.Load())
		began := time.Now()
		require.Empty(t, toEnd(t, l.hijacked(t).in))
		require.Equal(t, 2*time.Minute, time.Since(began))
	})
}

func TestCloseLetsFastPathRequestsFinishAndAbortsTheRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{})
		idle, busy, stuck := l.hijacked(t), l.hijacked(t), l.hijacked(t)
		busy.say(head("GET", "slow") + head("GET", "next"))
		stuck.say(head("GET", "slow"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		closed := make(chan error, 1)
		go func() { closed <- l.Close(ctx) }()
		synctest.Wait()
		require.Empty(t, toEnd(t, idle.in))
		l.resume <- struct{}{}
		require.Regexp(t, "(?s)Connection: close.*t slow$", toEnd(t, busy.in))
		require.Empty(t, closed)
		require.ErrorIs(t, <-closed, context.DeadlineExceeded)
		require.Empty(t, toEnd(t, stuck.in))
	})
}

func TestEachFastPathRequestLogsInAndRevocationClosesTheConnection(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "read: [t]")
	synctest.Test(t, func(t *testing.T) {
		l := newHijackServer(t, httpserver.Config{Users: g.guard})
		idle, busy := l.hijacked(t, g.bearer()...), l.hijacked(t, g.bearer()...)
		status, body := idle.ask(t, "GET "+keysOfT+"k")
		require.Equal(t, http.StatusUnauthorized, status, toEnd(t, body))
		status, body = idle.ask(t, "GET /v1/tables/payroll/keys/k", g.bearer()...)
		require.Equal(t, http.StatusForbidden, status, toEnd(t, body))
		busy.say(head("GET", "slow", "Authorization: Bearer "+g.token))
		began := time.Now()
		_, g.hash = access.NewToken()
		g.give(t, "read: [t]")
		require.Empty(t, toEnd(t, idle.in))
		require.Regexp(t, "^HTTP/1.1 401 ", toEnd(t, busy.in), "the read is told why it was canceled")
		require.Zero(t, time.Since(began))
	})
}

func TestACertificateStillAppliesAfterItsConnectionIsHijacked(t *testing.T) {
	t.Parallel()
	g, ca := newGuarded(t, "read: []"), newTestCA(t)
	addr := start(t, g, g.users, func(c *httpserver.Config) { c.TLS, c.RequireClientCert, c.MaxConnections = ca.node(t, "a"), true, 1 })
	client := clientWith(t, rest.ClientConfig{Addrs: []string{addr}, TLS: ca.trusting(t, "client", ca.client(t, "root", time.Hour)).Client()})
	for range 3 {
		for range 2 * httpserver.HijackAfter {
			require.NoError(t, putOne(t.Context(), client))
		}
		_, err := client.Tables(t.Context())
		require.NoError(t, err)
	}
}

// flappingStore is an echoStore that reports being ready a given number of times, and then names a
// peer.
type flappingStore struct {
	echoStore

	times atomic.Int32
	peer  string
}

func (f *flappingStore) Ready() bool { return f.times.Add(-1) >= 0 }

func (f *flappingStore) ReadyPeer() (string, bool) { return f.peer, true }

func TestAFastPathRequestIsForwardedWhenTheNodeCeasesToBeReady(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("chunked ", 2000)
	peer := newFakeNode(t, accepting, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, long) })
	store := &flappingStore{peer: peer.Listener.Addr().String()}
	store.times.Store(2*httpserver.HijackAfter + 1) // once to choose the path, and once on it
	w := dialWire(t, start(t, store))
	w.warmUp(t)
	for range 2 {
		_, body := w.ask(t, "GET "+keysOfT+"k")
		require.Equal(t, long, toEnd(t, body))
	}
}
