package poll_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed/poll"
	"github.com/kvnode/kvnode/kv"
)

func TestPollsReturnTheFeedInBoundedParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var feeds poll.Feeds
		defer feeds.Close()
		name, want := poll.Name{User: "anna", ID: "1"}, bytes.Repeat([]byte("abc"), poll.MaxBytes)
		feeds.Start(t.Context(), name, func(_ context.Context, b *poll.Buffer) error {
			<-time.After(5 * time.Minute)
			_, err := b.Write(want)
			return err
		}, func() {})
		_, err := feeds.Poll(t.Context(), poll.Name{User: "ben", ID: "1"}, 0)
		require.ErrorIs(t, err, poll.ErrEnded)

		var got, data []byte
		for err = nil; err == nil; got = append(got, data...) {
			data, err = feeds.Poll(t.Context(), name, uint64(len(got)))
			require.LessOrEqual(t, len(data), poll.MaxBytes)
		}
		require.ErrorIs(t, err, poll.ErrEnded)
		require.Equal(t, want, got)
	})
}

func TestAFeedEndsWithoutPollsAndAfterALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var feeds poll.Feeds
		released := make(chan string, 2)
		for _, id := range []string{"idle", "lost"} {
			feeds.Start(t.Context(), poll.Name{ID: id}, func(_ context.Context, b *poll.Buffer) error {
				_, err := b.Write(make([]byte, 4*poll.MaxBytes))
				return err
			}, func() { released <- id })
		}
		for _, want := range []error{nil, poll.ErrEnded} {
			_, err := feeds.Poll(t.Context(), poll.Name{ID: "lost"}, 0)
			require.ErrorIs(t, err, want)
		}
		require.Equal(t, []string{"lost", "idle"}, []string{<-released, <-released})
	})
}

func TestAPollReturnsWhyItsFeedWasRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var feeds poll.Feeds
		feeds.Start(t.Context(), poll.Name{}, func(context.Context, *poll.Buffer) error { return kv.ErrOverloaded }, func() {})
		_, err := feeds.Poll(t.Context(), poll.Name{}, 0)
		require.ErrorIs(t, err, kv.ErrOverloaded)
	})
}
