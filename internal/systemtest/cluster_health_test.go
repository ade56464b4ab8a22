package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

// awaitHealth waits until the health check of the cluster answers with a status and a text.
func awaitHealth(t *testing.T, at *kvnode.Node, status int, text string) {
	t.Helper()
	awaitEnd(t, nil, func() error {
		response := must(http.DefaultClient.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at.HTTPAddr()+"/v1/cluster/health", nil)))) //nolint:bodyclose // closed below; the linter does not see through must
		defer func() { _ = response.Body.Close() }()
		if body := string(must(io.ReadAll(response.Body))); response.StatusCode != status || !strings.Contains(body, text) {
			return errors.New(response.Status + " " + body)
		}
		return nil
	})
}

func TestHealthWaitsForEveryVoteThatIsMissing(t *testing.T) {
	t.Parallel()
	ctx, a := patient(t), open(t, consistentAt("a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	awaitHealth(t, a, http.StatusOK, "the only voter")
	b, c := open(t, consistentAt("b", t.TempDir(), a.RouteAddr())), open(t, consistentAt("c", t.TempDir(), a.RouteAddr()))
	choose := func() {
		awaitEnd(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b", "c"}) })
		awaitHealth(t, a, http.StatusOK, `"healthy":true`)
	}
	awaitHealth(t, a, http.StatusServiceUnavailable, "after ten minutes, or at once with 'kvnode cluster voters a b c'")
	choose()

	closed(t, b)
	awaitHealth(t, c, http.StatusServiceUnavailable, "start it, or run 'kvnode cluster forget b'")
	b = open(t, consistentAt("b", t.TempDir(), a.RouteAddr()))
	awaitHealth(t, c, http.StatusServiceUnavailable, "has a new data directory")
	choose()
	closed(t, c)
	require.NoError(t, errOf(b.Incr(ctx, "bank", "k", 1)))

	closed(t, b)
	awaitEnd(t, nil, func() error {
		soon, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		if err := a.Forget(soon, "b"); !errors.Is(err, kvnode.ErrNoQuorum) || !strings.Contains(err.Error(), "need 2 of the voters a, b, c; b and c are down: start 1 of b and c, or run 'kvnode cluster recover'") {
			return fmt.Errorf("forget: %w", err)
		}
		return nil
	})
	awaitHealth(t, a, http.StatusServiceUnavailable, "start it; if it is gone permanently, the strong tables need a majority")
}

func TestVoterThatLeavesPermanentlyHandsItsVoteOver(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	start := func(name string, join ...string) *kvnode.Node {
		cfg := consistentAt(name, t.TempDir(), join...)
		cfg.ForgetOnLeave = name != "c"
		return open(t, cfg)
	}
	a := start("a")
	require.NoError(t, createBank(ctx, a))
	b, c := start("b", a.RouteAddr()), start("c", a.RouteAddr())
	awaitEnd(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	require.NoError(t, errOf(c.Incr(ctx, "bank", "k", 1)))
	err := a.SetVoters(ctx, []string{"a", "b", "x"})
	require.ErrorIs(t, err, kvnode.ErrBadOption)
	require.NotContains(t, err.Error(), "table option")

	closed(t, a) // c takes its vote
	require.NoError(t, errOf(c.Incr(ctx, "bank", "k", 1)))
	require.Equal(t, []string{"b", "c"}, must(c.Voters(ctx)).Names())
	closed(t, b) // nobody can
	require.EqualValues(t, 3, must(c.Incr(ctx, "bank", "k", 1)).Number)
	require.Eventually(t, func() bool { return len(must(c.Voters(ctx)).Seats) == 1 }, patience, 20*time.Millisecond)
	require.False(t, must(c.Voters(ctx)).Fixed)
}
