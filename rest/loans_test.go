package rest_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const keysOfT = "/v1/tables/t/keys/"

// mirror is a store whose answers tell what it was asked, and depend on nothing else.
type mirror struct {
	kv.Store

	// goOn lets a read of the key "slow" end.
	goOn chan struct{}
	// tidied counts the reads of the key "untidy" whose context has ended.
	tidied *atomic.Int32
}

func (mirror) Ready() bool { return true }

func (m mirror) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	switch key {
	case "absent":
		return kv.Entry{Context: "none"}, kv.ErrNotFound
	case "large":
		return kv.Entry{Value: make([]byte, 100<<10)}, nil
	case "defect":
		panic("defect")
	case "untidy":
		context.AfterFunc(ctx, func() { m.tidied.Add(1) })
	case "slow":
		select {
		case <-m.goOn:
		case <-ctx.Done():
		}
	}
	return kv.Entry{Key: key, Value: []byte(table + " " + key), Context: key}, ctx.Err()
}

func (mirror) Put(_ context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{Acked: len(opts), Contexts: []string{fmt.Sprintf("%s.%x", table, kvs[0].Value)}}, nil
}

func (mirror) Delete(_ context.Context, table string, _ []string, opts ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{Acked: len(opts), Contexts: []string{table}}, nil
}

// lender is a server of a mirror, in a bubble.
type lender struct {
	*rest.Server
	mirror

	listener pipeListener
}

func newLender(t *testing.T, config rest.Config) lender {
	t.Helper()
	l := lender{mirror: mirror{goOn: make(chan struct{}), tidied: new(atomic.Int32)}, listener: make(pipeListener)}
	config.Store = l.mirror
	var err error
	l.Server, err = rest.NewServer(config)
	require.NoError(t, err)
	go func() { _ = l.Serve(l.listener) }()
	t.Cleanup(func() {
		require.NoError(t, l.Close(context.Background()))
		synctest.Wait()
		require.Zero(t, l.Load().Connections)
	})
	return l
}

func (l lender) dial() wire {
	client, accepted := net.Pipe()
	l.listener <- accepted
	return wire{client, bufio.NewReader(client)}
}

// borrowed returns a connection that net/http has given up.
func (l lender) borrowed(t *testing.T, headers ...string) wire {
	t.Helper()
	synctest.Wait()
	w, before := l.dial(), l.NumLoans()
	w.warmUp(t, headers...)
	synctest.Wait()
	require.Equal(t, before+1, l.NumLoans())
	return w
}

func (w wire) warmUp(t *testing.T, headers ...string) {
	t.Helper()
	for range rest.BorrowAfter {
		status, body := w.ask(t, "GET "+keysOfT+"k", headers...)
		require.Equal(t, http.StatusOK, status, toEnd(t, body))
	}
}

// say sends pieces, and returns when the server has done all that it can.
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

// A bar in the input is where one piece ends and the next begins.
func FuzzABorrowedConnectionAnswersAsNetHTTPDoes(f *testing.F) {
	get, put := head("GET", "k"), head("PUT", "k?ack=all", "content-length:3 ")+"abc"
	for _, key := range []string{"absent", "large", "defect", "a%2Fb//../c", "a%0D%0Ab", "%zz", "a b", "ä", "a#b", "", "k?siblings=true", "k?x", "k?siblings=;"} {
		f.Add(head("GET", key) + get)
	}
	for _, line := range []string{
		`If-None-Match: "k"`, "If-Match: \"a\"\r\nif-match: \"b\"", "Origin: https://app.example", "Origin: https://other.example", "Sec-Fetch-Site: cross-site",
		"Connection: close", "Connection: Keep-Alive", "Expect: 100-continue", "Expect: more", "Host: b", "Upgrade: h2c", "A : b", ": b", "A", "A: \x00",
		"A: b\r\n c", "A: b\nContent-Length: 1", "A: b\rc", "Content-Length: 5", "Content-Length: 05", "Content-Length: +5", "Content-Length:", "Content-Length: 65541",
		"Transfer-Encoding: chunked", "Transfer-Encoding: gzip", "Cookie: " + strings.Repeat("x", 9000),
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
		strings.Replace(get, "1.1", "1.0", 1), strings.Replace(get, "Host", "Guest", 1), strings.Replace(get, ": a", ": a/b", 1),
		strings.Replace(get, "/v1", "http://b/v1", 1), strings.ReplaceAll(get, "\r", ""), "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n" + get,
	} {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		if strings.Contains(input, "slow") {
			t.Skip("it would never end")
		}
		transcript := func(connect func(*testing.T, lender) wire) (all string) {
			synctest.Test(t, func(t *testing.T) {
				w := connect(t, newLender(t, rest.Config{AllowOrigins: []string{"https://app.example"}, MaxBodyBytes: 1000}))
				w.say(strings.Split(get+"|"+input, "|")...)
				// After a minute the deadlines of reading and writing pass together, in either order.
				time.AfterFunc(45*time.Second, func() { _ = w.Close() })
				heard, _ := io.ReadAll(w.in)
				all = string(heard) + "closed at " + time.Now().String()
			})
			return all
		}
		want := transcript(func(_ *testing.T, l lender) wire { l.StopLending(); return l.dial() })
		require.Equal(t, want, transcript(func(t *testing.T, l lender) wire { t.Helper(); return l.borrowed(t) }))
	})
}

func TestABorrowedRequestEndsWithItsClientAndNoSooner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLender(t, rest.Config{})
		leaves, waits, asksOn := l.borrowed(t), l.borrowed(t), l.borrowed(t)
		leaves.say(head("GET", "slow"))
		waits.say(head("GET", "slow"))
		asksOn.say(head("GET", "slow"), head("GET", "next"))
		<-time.After(time.Hour)
		require.Equal(t, 3, l.Load().Requests)
		require.NoError(t, leaves.Close())
		synctest.Wait()
		require.Equal(t, rest.Load{Requests: 2, Connections: 2}, l.Load())
		close(l.goOn)
		synctest.Wait()
		waits.say(head("GET", "next"))
		heard := make(chan []byte)
		go func() { all, _ := io.ReadAll(waits.in); heard <- all }()
		require.Regexp(t, "(?s)t slow.*t next$", toEnd(t, asksOn.in))
		require.Regexp(t, "(?s)t slow.*t next$", string(<-heard))
	})
}

func TestTheContextOfABorrowedRequestEndsWithItsAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLender(t, rest.Config{})
		w := l.borrowed(t)
		for i := range 2 {
			status, body := w.ask(t, "GET "+keysOfT+"untidy")
			require.Equal(t, http.StatusOK, status, toEnd(t, body))
			synctest.Wait()
			require.EqualValues(t, i+1, l.tidied.Load())
		}
	})
}

func TestABorrowedConnectionIsCutWhenItTakesNoAnswerOrAsksNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLender(t, rest.Config{RequestTimeout: time.Second})
		l.borrowed(t).say(head("GET", "k"))
		l.borrowed(t).say(head("GET", "large"))
		<-time.After(2 * time.Second)
		require.Zero(t, l.Load())
		began := time.Now()
		require.Empty(t, toEnd(t, l.borrowed(t).in))
		require.Equal(t, 2*time.Minute, time.Since(began))
	})
}

func TestCloseLetsBorrowedRequestsFinishAndCutsTheRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLender(t, rest.Config{})
		idle, busy, stuck := l.borrowed(t), l.borrowed(t), l.borrowed(t)
		busy.say(head("GET", "slow") + head("GET", "next"))
		stuck.say(head("GET", "slow"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		closed := make(chan error, 1)
		go func() { closed <- l.Close(ctx) }()
		synctest.Wait()
		require.Empty(t, toEnd(t, idle.in))
		l.goOn <- struct{}{}
		require.Regexp(t, "(?s)Connection: close.*t slow$", toEnd(t, busy.in))
		require.Empty(t, closed)
		require.ErrorIs(t, <-closed, context.DeadlineExceeded)
		require.Empty(t, toEnd(t, stuck.in))
	})
}

func TestEachBorrowedRequestLogsInAndTheConnectionEndsWithTheCredentials(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "read: [t]")
	synctest.Test(t, func(t *testing.T) {
		l := newLender(t, rest.Config{Users: g.guard})
		idle, busy := l.borrowed(t, g.bearer()...), l.borrowed(t, g.bearer()...)
		status, body := idle.ask(t, "GET "+keysOfT+"k")
		require.Equal(t, http.StatusUnauthorized, status, toEnd(t, body))
		status, body = idle.ask(t, "GET /v1/tables/payroll/keys/k", g.bearer()...)
		require.Equal(t, http.StatusForbidden, status, toEnd(t, body))
		busy.say(head("GET", "slow", "Authorization: Bearer "+g.token))
		began := time.Now()
		_, g.hash = access.NewToken()
		g.give(t, "read: [t]")
		require.Empty(t, toEnd(t, idle.in))
		require.NotContains(t, toEnd(t, busy.in), "t slow")
		require.Zero(t, time.Since(began))
	})
}

func TestACertificateHoldsWhileItsConnectionChangesHands(t *testing.T) {
	t.Parallel()
	g, ca := newGuarded(t, "read: []"), newAuthority(t)
	addr := start(t, g, g.users, func(c *rest.Config) { c.TLS, c.RequireClientCert, c.MaxConnections = ca.node(t, "a"), true, 1 })
	client := clientWith(t, rest.ClientConfig{Addrs: []string{addr}, TLS: ca.trusting(t, "client", ca.client(t, "root", time.Hour)).Client()})
	for range 3 {
		for range 2 * rest.BorrowAfter {
			require.NoError(t, putOne(t.Context(), client))
		}
		_, err := client.Tables(t.Context())
		require.NoError(t, err)
	}
}

// faltering is a mirror that says so many times more that it is ready, and then names a peer.
type faltering struct {
	mirror

	times atomic.Int32
	peer  string
}

func (f *faltering) Ready() bool               { return f.times.Add(-1) >= 0 }
func (f *faltering) ReadyPeer() (string, bool) { return f.peer, true }

func TestABorrowedRequestIsPassedOnWhenTheNodeCeasesToBeReady(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("chunked ", 2000)
	peer := newPuppet(t, agrees, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, long) })
	store := &faltering{peer: peer.Listener.Addr().String()}
	store.times.Store(2*rest.BorrowAfter + 1) // once to choose the path, and once on it
	w := dialWire(t, start(t, store))
	w.warmUp(t)
	for range 2 {
		_, body := w.ask(t, "GET "+keysOfT+"k")
		require.Equal(t, long, toEnd(t, body))
	}
}
