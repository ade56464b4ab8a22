package systemtest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func awaitGone(t *testing.T, at *kvnode.Node, name string) {
	t.Helper()
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(must(at.Members(t.Context())), func(m kvnode.Member) bool { return m.Name == name && m.Connected })
	}, testTimeout, 10*time.Millisecond)
}

func TestVotersAreChosenAndAForgottenOneIsReplaced(t *testing.T) {
	t.Parallel()
	ctx, a := testContext(t), open(t, configWithDir("a", t.TempDir()))
	require.ErrorIs(t, a.SetVoters(ctx, []string{"a"}), kvnode.ErrUnsupported)
	require.NoError(t, createBank(ctx, a))
	join := func(name, dir string) *kvnode.Node {
		n := open(t, configWithDir(name, dir, a.RouteAddr()))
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

func TestVotersThatComeBackUnderOtherNamesKeepTheirSeats(t *testing.T) {
	t.Parallel()
	ctx, dirs := testContext(t), []string{t.TempDir(), t.TempDir()}
	a := open(t, configWithDir("a", dirs[0]))
	require.NoError(t, createBank(ctx, a))
	b := open(t, configWithDir("b", dirs[1], a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	setEventually(t, b, "bank", "before")
	closeNode(t, a)
	closeNode(t, b)

	x := open(t, configWithDir("x", dirs[0]))
	awaitValue(t, open(t, configWithDir("y", dirs[1], x.RouteAddr())), "bank", "before")
	require.Eventually(t, func() bool { return slices.Equal(must(x.Voters(ctx)).Names(), []string{"x", "y"}) }, testTimeout, 20*time.Millisecond)
}
