package httpserver_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// fakeNode is a scripted node that counts the requests other than probes.
type fakeNode struct {
	*httptest.Server

	asked            atomic.Int32
	onProbe, onOther atomic.Pointer[http.HandlerFunc]
}

func newFakeNode(t *testing.T, onProbe, onOther http.HandlerFunc) *fakeNode {
	t.Helper()
	p := new(fakeNode)
	p.act(onProbe, onOther)
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/readyz" {
			(*p.onProbe.Load())(w, r)
			return
		}
		p.asked.Add(1)
		(*p.onOther.Load())(w, r)
	}))
	// The address must keep refusing connections after Close.
	reserved, err := new(net.ListenConfig).Listen(t.Context(), "tcp", porttest.Reserve(t))
	require.NoError(t, err)
	require.NoError(t, p.Listener.Close())
	p.Listener = reserved
	p.Start()
	t.Cleanup(p.Close)
	return p
}

func (p *fakeNode) act(onProbe, onOther http.HandlerFunc) {
	p.onProbe.Store(&onProbe)
	p.onOther.Store(&onOther)
}

func accepting(w http.ResponseWriter, _ *http.Request)   { _, _ = io.WriteString(w, "{}\n") }
func saysNothing(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
func dies(http.ResponseWriter, *http.Request)            { panic(http.ErrAbortHandler) }

func diesInTheAnswer(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "100")
	_, _ = io.WriteString(w, "{}\n")
}

func refusesWith(code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"code":"`+code+`","message":"`+code+`"}`, http.StatusServiceUnavailable)
	}
}

// refusing returns an address that refuses connections and that no other test can bind: the local
// end of a connection.
func refusing(t *testing.T) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", newFakeNode(t, accepting, accepting).Listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}

func clientWith(t *testing.T, config rest.ClientConfig) *rest.Client {
	t.Helper()
	client, err := rest.NewClientWith(config)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// patientClient never considers a node silent, however busy the machine is.
func patientClient(t *testing.T, addrs ...string) *rest.Client {
	t.Helper()
	return clientWith(t, rest.ClientConfig{Addrs: addrs, Patience: time.Hour})
}

func putOne(ctx context.Context, client *rest.Client) error {
	_, err := client.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("v")}})
	return err
}

func TestAWriteIsNotSentToANodeThatIsOutOfService(t *testing.T) {
	t.Parallel()
	for name, does := range map[string]http.HandlerFunc{"stopped": saysNothing, "dying": dies, "not ready": refusesWith("not_ready"), "no node": http.NotFound} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bad, good := newFakeNode(t, does, does), newFakeNode(t, accepting, accepting)
			client := clientWith(t, rest.ClientConfig{Addrs: []string{refusing(t), bad.URL, good.URL}})
			require.NoError(t, putOne(t.Context(), client))
			require.Zero(t, bad.asked.Load())
			require.Equal(t, good.URL, client.Addr())
		})
	}
}

func TestARefusedWriteGoesToTheNextNodeAndTheClientStaysThere(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"not_ready", "closed"} {
		first, second := newFakeNode(t, accepting, refusesWith(code)), newFakeNode(t, accepting, accepting)
		client := patientClient(t, first.URL, second.URL)
		require.NoError(t, putOne(t.Context(), client))
		first.act(accepting, accepting)
		require.NoError(t, putOne(t.Context(), client))
		require.EqualValues(t, 1, first.asked.Load())
		require.EqualValues(t, 2, second.asked.Load())
	}
}

func TestAWriteThatFindsNoConnectionGoesToTheNextNode(t *testing.T) {
	t.Parallel()
	first, second := newFakeNode(t, accepting, accepting), newFakeNode(t, accepting, accepting)
	client := patientClient(t, first.URL, second.URL)
	require.NoError(t, putOne(t.Context(), client))
	first.Close()
	client.Close()
	require.NoError(t, putOne(t.Context(), client))
	require.EqualValues(t, 1, second.asked.Load())
}

func TestAWriteThatMayHaveArrivedIsNeverRepeated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		does http.HandlerFunc
		want error
	}{
		{dies, rest.ErrNotRepeated},
		{diesInTheAnswer, rest.ErrNotRepeated},
		{refusesWith("not_acknowledged"), kv.ErrNotAcknowledged},
		{refusesWith("peer_failed"), rest.ErrPeerFailed},
		{http.NotFound, rest.ErrBadAnswer},
		{http.RedirectHandler("http://"+refusing(t), http.StatusSeeOther).ServeHTTP, rest.ErrRedirected},
	} {
		closing, asked, spare := newFakeNode(t, accepting, refusesWith("closed")), newFakeNode(t, accepting, c.does), newFakeNode(t, accepting, accepting)
		err := putOne(t.Context(), patientClient(t, closing.URL, asked.URL, spare.URL))
		require.ErrorIs(t, err, c.want)
		require.NotErrorIs(t, err, kv.ErrClosed, "that would say that nothing was written")
		require.EqualValues(t, 1, asked.asked.Load())
		require.Zero(t, spare.asked.Load())
	}
}

func TestARestoreThatHasBegunIsNotRepeated(t *testing.T) {
	t.Parallel()
	first, second := newFakeNode(t, accepting, refusesWith("closed")), newFakeNode(t, accepting, accepting)
	_, err := patientClient(t, first.URL, second.URL).Restore(t.Context(), strings.NewReader("backup"))
	require.ErrorIs(t, err, kv.ErrClosed)
	require.Zero(t, second.asked.Load())
}

func TestAReadIsRepeatedAtTheNextNode(t *testing.T) {
	t.Parallel()
	for _, does := range []http.HandlerFunc{dies, diesInTheAnswer, refusesWith("peer_failed"), refusesWith("closed")} {
		_, err := patientClient(t, newFakeNode(t, accepting, does).URL, newFakeNode(t, accepting, accepting).URL).Tables(t.Context())
		require.NoError(t, err)
	}
}

func TestAReadLeavesANodeThatStopsMeanwhile(t *testing.T) {
	t.Parallel()
	first, second := newFakeNode(t, accepting, accepting), newFakeNode(t, accepting, accepting)
	first.act(accepting, func(w http.ResponseWriter, r *http.Request) {
		first.act(saysNothing, saysNothing)
		saysNothing(w, r)
	})
	_, err := clientWith(t, rest.ClientConfig{Addrs: []string{first.URL, second.URL}}).Tables(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, second.asked.Load())
}

func TestANodeThatIsNotReadyIsAskedWhenThereIsNoOther(t *testing.T) {
	t.Parallel()
	_, err := patientClient(t, refusing(t), newFakeNode(t, refusesWith("not_ready"), accepting).URL).Status(t.Context())
	require.NoError(t, err)
}

func TestWhenNoNodeAnswersTheErrorNamesEach(t *testing.T) {
	t.Parallel()
	addrs := []string{refusing(t), newFakeNode(t, saysNothing, saysNothing).URL}
	err := putOne(t.Context(), clientWith(t, rest.ClientConfig{Addrs: addrs, Patience: time.Millisecond}))
	require.ErrorIs(t, err, rest.ErrUnreachable)
	require.ErrorContains(t, err, addrs[0])
	require.ErrorContains(t, err, addrs[1])
}
