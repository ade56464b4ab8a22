package hedge_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/readreplica/internal/hedge"
)

func TestAFrozenServerIsBypassedAndASlowLinkIsLearned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link hedge.Link
		for _, c := range []struct {
			seconds               [hedge.Attempts]int
			wantSeconds, attempts int
		}{
			{[...]int{1, 1, 1}, 1, 1},
			{[...]int{600, 1, 1}, 3, 2},
			{[...]int{5, 5, 5}, 5, 3},
			{[...]int{5, 5, 5}, 5, 1},
		} {
			var attempts, canceled atomic.Int64
			began := time.Now()
			body, err := link.Do(t.Context(), 0, func(ctx context.Context, attempt int) (io.ReadCloser, error) {
				attempts.Add(1)
				context.AfterFunc(ctx, func() { canceled.Add(1) })
				wait.Sleep(ctx, time.Duration(c.seconds[attempt])*time.Second)
				return io.NopCloser(strings.NewReader("")), ctx.Err()
			})
			require.NoError(t, err)
			synctest.Wait()
			require.Equal(t, time.Duration(c.wantSeconds)*time.Second, time.Since(began))
			require.EqualValues(t, c.attempts, attempts.Load())
			require.EqualValues(t, c.attempts-1, canceled.Load(), "the winner's body can still be read")
			require.NoError(t, body.Close())
		}
	})
}

func TestAFailedRepetitionWaitsForASlowAnswerButNotForAFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for latency, want := range map[time.Duration]error{7 * time.Second: nil, time.Hour: io.ErrClosedPipe} {
			began := time.Now()
			_, err := new(hedge.Link).Do(t.Context(), 0, func(ctx context.Context, attempt int) (io.ReadCloser, error) {
				if attempt > 0 {
					return nil, io.ErrClosedPipe
				}
				wait.Sleep(ctx, latency)
				return io.NopCloser(strings.NewReader("")), ctx.Err()
			})
			require.ErrorIs(t, err, want)
			require.Equal(t, min(latency, 10*time.Second), time.Since(began))
		}
	})
}
