package rest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestOneUserLeavesRoomForTheSessionsOfOthers(t *testing.T) {
	t.Parallel()
	var ss sessions
	over := make(chan struct{})
	begin := func(user string) error {
		return ss.start(&session{user: user, cancel: func() {}, over: make(chan struct{})}, func() { <-over })
	}
	for range maxUserBytes / sessionBytes {
		require.NoError(t, begin("greedy"))
	}
	require.ErrorIs(t, begin("greedy"), kv.ErrOverloaded)
	require.NoError(t, begin("other"))
	close(over)
	ss.running.Wait()
	require.Empty(t, ss.byUser)
}
