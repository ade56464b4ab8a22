package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestVotersAreChosenAndAForgottenOneIsReplaced(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.ErrorIs(t, a.SetVoters(ctx, []string{"a"}), kvnode.ErrUnsupported)
	require.NoError(t, createBank(ctx, a))
	join := func(name, dir string) *kvnode.Node {
		n := open(t, configWithDir(t, name, dir, a.RouteAddr()))
		require.NoError(t, n.AwaitReady(ctx))
		require.NoError(t, errOf(n.Incr(ctx, "bank", "k", 1)))
		return n
	}
	b, c, d := join("b", t.TempDir()), join("c", t.TempDir()), join("d", t.TempDir())
	join("bare", "")
	require.ErrorContains(t, a.SetVoters(ctx, []string{"a", "b", "bare"}), "bare cannot vote: it has no --data")
	require.ErrorContains(t, a.SetVoters(ctx, []string{"a", "b", "x"}), `"x" cannot vote`)
	require.NoError(t, a.SetVoters(ctx, []string{"a", "b", "c"}))
	require.ErrorIs(t, b.Forget(ctx, "a"), kvnode.ErrMemberConnected)

	require.NoError(t, a.Close(ctx))
	awaitGone(t, b, "a")
	require.NoError(t, b.Forget(ctx, "a"))
	require.Equal(t, []string{"b", "c", "d"}, must(b.Voters(ctx)).Names())
	for _, m := range must(b.Members(ctx)) {
		require.Equal(t, m.Name != "bare", m.Seat.Votes, m.Name)
	}
	require.NoError(t, c.Close(ctx))
	require.EqualValues(t, 5, must(d.Incr(ctx, "bank", "k", 1)).Number)
}

func TestForgettingAVoterCanBeRetriedOnceItsReplacementHasJoined(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	join := func(name string) *kvnode.Node { return open(t, configWithDir(t, name, t.TempDir(), a.RouteAddr())) }
	join("b")
	c := join("c")
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b", "c"}) })
	closeNode(t, c)
	awaitGone(t, a, "c")

	err := a.Forget(ctx, "c")
	require.ErrorIs(t, err, kvnode.ErrUnsupported)
	require.ErrorContains(t, err, "try again")

	join("d")
	retryUntil(t, nil, func() error { return a.Forget(ctx, "c") })
	require.Equal(t, []string{"a", "b", "d"}, must(a.Voters(ctx)).Names())
}

func TestNodeThatIsForgottenRightAfterItStopsGetsNoNewSeat(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	b := open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	setEventually(t, b, "bank", "written by a learner")
	closeNode(t, b)
	awaitGone(t, a, "b")

	require.NoError(t, a.Forget(ctx, "b"))
	// Like the autopilot, this gives a seat to every node that still counts as present.
	require.NoError(t, a.SetVoters(ctx, []string{"a"}))
	require.Len(t, must(a.Voters(ctx)).Seats, 1)
}

func TestVotersThatComeBackUnderOtherNamesKeepTheirSeats(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, dirs := testContext(t), []string{t.TempDir(), t.TempDir()}
	a := open(t, configWithDir(t, "a", dirs[0]))
	require.NoError(t, createBank(ctx, a))
	b := open(t, configWithDir(t, "b", dirs[1], a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	setEventually(t, b, "bank", "before")
	closeNode(t, a)
	closeNode(t, b)

	x := open(t, configWithDir(t, "x", dirs[0]))
	awaitValue(t, open(t, configWithDir(t, "y", dirs[1], x.RouteAddr())), "bank", "before")
	await(t, func() bool { return slices.Equal(must(x.Voters(ctx)).Names(), []string{"x", "y"}) })
}

// awaitHealth waits until the cluster's health check answers with this status and contains this
// text.
func awaitHealth(t *testing.T, at *kvnode.Node, status int, text string) {
	t.Helper()
	client := httpClient(t)
	retryUntil(t, nil, func() error {
		response := must(client.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at.HTTPAddr()+"/v1/cluster/health", nil)))) //nolint:bodyclose // closed below; the linter does not see through must
		defer func() { _ = response.Body.Close() }()
		if body := string(must(io.ReadAll(response.Body))); response.StatusCode != status || !strings.Contains(body, text) {
			return errors.New(response.Status + " " + body)
		}
		return nil
	})
}

func TestHealthWaitsForEveryVoteThatIsMissing(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	awaitHealth(t, a, http.StatusOK, "the only voter")
	b, c := open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr())), open(t, configWithDir(t, "c", t.TempDir(), a.RouteAddr()))
	choose := func() {
		retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b", "c"}) })
		awaitHealth(t, a, http.StatusOK, `"healthy":true`)
	}
	awaitHealth(t, a, http.StatusServiceUnavailable, "after ten minutes, or at once with 'kvnode cluster voters a b c'")
	choose()

	closeNode(t, b)
	awaitHealth(t, c, http.StatusServiceUnavailable, "if its disk is lost), or run 'kvnode cluster forget b'")
	b = open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	awaitHealth(t, c, http.StatusServiceUnavailable, "has a new data directory")
	choose()
	closeNode(t, c)
	require.NoError(t, errOf(b.Incr(ctx, "bank", "k", 1)))

	closeNode(t, b)
	retryUntil(t, nil, func() error {
		soon, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		if err := a.Forget(soon, "b"); !errors.Is(err, kvnode.ErrNoQuorum) || !strings.Contains(err.Error(), "need 2 of the voters a, b, c; b and c are down: start 1 of b and c, or repair the network") {
			return fmt.Errorf("forget: %w", err)
		}
		return nil
	})
	awaitHealth(t, a, http.StatusServiceUnavailable, "start it; if it is gone permanently, the strong tables need a majority")
}

func TestVoterThatLeavesPermanentlyHandsItsVoteOver(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx := testContext(t)
	start := func(name string, join ...string) *kvnode.Node {
		cfg := configWithDir(t, name, t.TempDir(), join...)
		cfg.ForgetOnLeave = name != "c"
		return open(t, cfg)
	}
	a := start("a")
	require.NoError(t, createBank(ctx, a))
	b, c := start("b", a.RouteAddr()), start("c", a.RouteAddr())
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	require.NoError(t, errOf(c.Incr(ctx, "bank", "k", 1)))
	err := a.SetVoters(ctx, []string{"a", "b", "x"})
	require.ErrorIs(t, err, kvnode.ErrBadOption)
	require.NotContains(t, err.Error(), "table option")

	closeNode(t, a) // c takes over its vote
	require.NoError(t, errOf(c.Incr(ctx, "bank", "k", 1)))
	require.Equal(t, []string{"b", "c"}, must(c.Voters(ctx)).Names())
	closeNode(t, b) // no node is left to take over its vote
	require.EqualValues(t, 3, must(c.Incr(ctx, "bank", "k", 1)).Number)
	await(t, func() bool { return len(must(c.Voters(ctx)).Seats) == 1 })
	require.False(t, must(c.Voters(ctx)).Fixed)
}
