package httpserver_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// scripted starts a server that is ready until it has responded to a request with answer. If
// freezes is set, it then stops responding to all requests.
func scripted(t *testing.T, freezes bool, answer http.HandlerFunc) string {
	t.Helper()
	var isFrozen atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch isProbe := r.URL.Path == "/readyz" || r.URL.Path == "/healthz"; {
		case isFrozen.Load():
		case isProbe:
			_, _ = io.WriteString(w, `{"status":"ready"}`)
			return
		default:
			isFrozen.Store(freezes)
			answer(w, r)
		}
		if freezes {
			<-t.Context().Done()
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func saying(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if text != "" {
			_, _ = io.WriteString(w, text)
			_ = http.NewResponseController(w).Flush()
		}
	}
}

// impatient returns a client with a short Patience, and a context whose deadline only keeps a
// broken client from hanging.
func impatient(t *testing.T, timeout time.Duration, addrs ...string) (context.Context, *rest.Client) {
	t.Helper()
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: addrs, Patience: timeout})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx, client
}

func firstError[T any](steps func(func(T, error) bool), err error) error {
	if err == nil {
		steps(func(_ T, broken error) bool {
			err = broken
			return err == nil
		})
	}
	return err
}

func TestEveryRequestFailsWhenItsNodeFreezes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		begins string
		ask    func(context.Context, *rest.Client) error
	}{
		"scan": {`{"key":"k","value":"v"}` + "\n", func(ctx context.Context, c *rest.Client) error {
			return firstError(c.Scan(ctx, "t", kv.Query{}), nil)
		}},
		"watch": {`{"type":"ready"}` + "\n", func(ctx context.Context, c *rest.Client) error {
			return firstError(c.Watch(ctx, "t", kv.Pattern{}))
		}},
		"logs":   {"\n", func(ctx context.Context, c *rest.Client) error { return firstError(c.HandlerLog(ctx, "", true)) }},
		"backup": {"kvnode", func(ctx context.Context, c *rest.Client) error { return c.Backup(ctx, io.Discard) }},
		"restore": {"", func(ctx context.Context, c *rest.Client) error {
			_, err := c.Restore(ctx, bytes.NewReader(make([]byte, 16<<20)))
			return err
		}},
		"drop": {"", func(ctx context.Context, c *rest.Client) error { return c.DropTable(ctx, "t") }},
		"count": {"{", func(ctx context.Context, c *rest.Client) error {
			_, err := c.Count(ctx, "t", kv.Query{})
			return err
		}},
	} {
		for _, begins := range []string{"", c.begins} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				err := c.ask(impatient(t, 10*time.Millisecond, scripted(t, true, saying(begins))))
				require.ErrorIs(t, err, rest.ErrUnreachable)
				require.ErrorContains(t, err, "health check")
				require.Equal(t, rest.ExitUnavailable, rest.ProblemOf(err).Exit)
			})
		}
	}
}

func TestSlowNodeThatAnswersHealthChecksIsWaitedFor(t *testing.T) {
	t.Parallel()
	checked := make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			checked <- struct{}{}
			http.NotFound(w, r) // like a proxy that forwards only /v1
			return
		}
		for range 7 { // more than the five intervals after which a silent node is given up
			select {
			case <-checked:
			case <-r.Context().Done():
				return
			}
		}
		saying("whole")(w, r)
	}))
	t.Cleanup(server.Close)
	ctx, client := impatient(t, 200*time.Millisecond, server.URL)
	var file strings.Builder
	require.NoError(t, client.Backup(ctx, &file))
	require.Equal(t, "whole", file.String())
}

func TestFollowMovesOnFromANodeThatIsFrozenOrCutOff(t *testing.T) {
	t.Parallel()
	const ready, noQuorum = `{"type":"ready"}` + "\n", `{"code":"no_quorum","message":"cut off"}`
	for name, first := range map[string]string{
		"frozen":  scripted(t, true, saying(ready)),
		"cut off": scripted(t, false, saying(ready+`{"type":"end","error":`+noQuorum+"}\n")),
		"cut off from the start": scripted(t, false, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, noQuorum, http.StatusServiceUnavailable)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			second := scripted(t, false, saying(ready+`{"type":"put","entry":{"key":"k","value":"v"},"token":"1"}`+"\n"))
			ctx, client := impatient(t, 200*time.Millisecond, first, second)
			changes, err := client.Follow(ctx, "t", kv.Pattern{}, kv.SinceNow, 0)
			require.NoError(t, err)
			for change, err := range changes {
				require.NoError(t, err)
				require.Equal(t, "k", change.Entry.Key)
				break
			}
		})
	}
}

// disconnectedPeerStore is a node that is not ready, and whose ready peer has disconnected.
type disconnectedPeerStore struct {
	resttest.Stub

	peer string
}

func (disconnectedPeerStore) Ready() bool { return false }

func (a disconnectedPeerStore) ReadyPeer() (string, bool) { return a.peer, true }

func (a disconnectedPeerStore) Members(context.Context) ([]kv.Member, error) {
	return []kv.Member{{Name: "b", HTTP: a.peer}}, nil
}

func TestRequestForwardedToAFrozenPeerFails(t *testing.T) {
	t.Parallel()
	peer := strings.TrimPrefix(scripted(t, true, saying("")), "http://")
	ctx, client := impatient(t, time.Minute, start(t, disconnectedPeerStore{peer: peer}))
	require.ErrorIs(t, client.Backup(ctx, io.Discard), rest.ErrPeerFailed)
}
