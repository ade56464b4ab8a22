package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
)

func TestAWaiterThatNeedsMoreThanTheLimitBlocksNobodyAndComesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 10
		var b wait.Budget
		require.NoError(t, b.Acquire(t.Context(), 1, limit))
		large := make(chan error, 1)
		go func() { large <- b.Acquire(t.Context(), 2*limit, limit) }()
		synctest.Wait()
		require.NoError(t, b.Acquire(t.Context(), 9, limit))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, b.Acquire(ctx, 1, limit), context.DeadlineExceeded)

		b.Release(9)
		synctest.Wait()
		require.Empty(t, large)
		b.Release(1)
		require.NoError(t, <-large)
		require.EqualValues(t, 2*limit, b.Held())
	})
}
