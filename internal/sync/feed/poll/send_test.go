package poll_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed/poll"
	"github.com/kvnode/kvnode/internal/users/access"
)

func TestOnlyAThrottledPollIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, last := range []error{nil, poll.ErrEnded} {
			answers, n := []error{access.ErrTooManyRequests, access.ErrTooManyRequests, last}, 0
			got, err := poll.Send(ctx, func() (int, error) {
				n++
				return n, answers[n-1]
			})
			require.ErrorIs(t, err, last)
			require.Equal(t, 3, got)
		}
		_, err := poll.Send(ctx, func() (int, error) { return 0, access.ErrTooManyRequests })
		require.ErrorIs(t, err, access.ErrTooManyRequests, "it ends with the feed")
	})
}
