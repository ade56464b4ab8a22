package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestOneUserLeavesMemoryForTheSessionsOfOthers(t *testing.T) {
	t.Parallel()
	var ss sessions
	over := make(chan struct{})
	begin := func(user string) error {
		return ss.start(&session{user: user, cancel: func() {}, done: make(chan struct{})}, func() { <-over })
	}
	for range maxSessionBytes / 2 / sessionBytes {
		require.NoError(t, begin("greedy"))
	}
	require.ErrorIs(t, begin("greedy"), kv.ErrOverloaded)
	require.NoError(t, begin("other"))
	close(over)
	ss.running.Wait()
	require.Empty(t, ss.byUser)
}

func TestSeveralUsersLeaveMemoryForOneMore(t *testing.T) {
	t.Parallel()
	var ss sessions
	over := make(chan struct{})
	defer ss.running.Wait()
	defer close(over)
	for _, user := range []string{"a", "b", "c", "d", "e"} {
		begun := 0
		for ss.start(&session{user: user, cancel: func() {}, done: make(chan struct{})}, func() { <-over }) == nil {
			begun++
		}
		require.Positive(t, begun, user)
	}
}

func TestSessionThatCanNeverFitIsTooLarge(t *testing.T) {
	t.Parallel()
	var ss sessions
	require.ErrorIs(t, ss.chargeLocked(&session{user: "anna", bytes: sessionBytes}, maxSessionBytes/2), kv.ErrTxnTooLarge)
}
