package httpserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestACrowdedNodeSparesAUserWithFewConnections(t *testing.T) {
	t.Parallel()
	const anna, eve = 1, 2
	isLeftOpen := leftOpen()
	isClosed := func(user uint64, idle time.Duration) bool {
		var u use
		u.user.Store(user)
		u.hasServed.Store(true)
		return isLeftOpen(&u, int64(idle))
	}
	for i := range 10 {
		require.Equal(t, i >= sparedPerUser, isClosed(eve, time.Second))
	}
	require.False(t, isClosed(anna, time.Second))
	require.True(t, isClosed(anna, time.Minute))
}
