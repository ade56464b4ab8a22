package wait_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.True(t, wait.Sleep(ctx, 2*time.Second))
		require.False(t, wait.Sleep(ctx, 2*time.Second))
		require.False(t, wait.Sleep(ctx, 0))
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestRetryEndsAtSuccessAtAPermanentErrorAndWithItsContext(t *testing.T) {
	for name, c := range map[string]struct {
		results []error
		took    time.Duration
	}{
		"success":   {[]error{io.EOF, nil}, 2 * time.Second},
		"permanent": {[]error{io.EOF, io.ErrClosedPipe}, 2 * time.Second},
		"context":   {[]error{io.EOF, io.EOF, io.EOF}, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, tries := time.Now(), 0
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			err := wait.Retry(ctx, func() error {
				tries++
				return c.results[tries-1]
			}, func(err error) (time.Duration, bool) { return 2 * time.Second, errors.Is(err, io.EOF) })
			require.ErrorIs(t, err, c.results[len(c.results)-1], name)
			require.Equal(t, c.took, time.Since(began), name)
		})
	}
}

func TestKeepCausePrefersAnEarlierErrorToThatOfTheContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	result := io.EOF
	try := wait.KeepCause(ctx, func() error { return result })
	require.ErrorIs(t, try(), io.EOF)
	result = io.ErrClosedPipe
	require.ErrorIs(t, try(), io.ErrClosedPipe)
	cancel()
	result = ctx.Err()
	require.ErrorIs(t, try(), io.ErrClosedPipe)
	require.ErrorIs(t, wait.KeepCause(ctx, ctx.Err)(), context.Canceled)
}

func TestPausesDoubleFromTheFirstToTheLongest(t *testing.T) {
	var pause time.Duration
	for _, want := range []time.Duration{2, 4, 8, 10, 10} {
		pause = wait.NextPause(pause, 2, 10)
		require.Equal(t, want, pause)
	}
}
