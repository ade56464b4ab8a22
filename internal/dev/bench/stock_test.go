package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// scriptedCounts is a cluster that reports these counts in turn, and then repeats the last.
type scriptedCounts struct {
	cluster

	counts []int
}

func (c *scriptedCounts) count(context.Context, int) (int, error) {
	next := c.counts[0]
	if len(c.counts) > 1 {
		c.counts = c.counts[1:]
	}
	return next, nil
}

func siteWithCounts(counts ...int) *site { return &site{cluster: &scriptedCounts{counts: counts}} }

func TestAWrongCountOfKeysIsAWrongResult(t *testing.T) {
	require.NoError(t, stock(3).isAt(t.Context(), siteWithCounts(3), 0))
	require.ErrorContains(t, stock(3).isAt(t.Context(), siteWithCounts(2, 3), 0), wrongResult)
	require.ErrorContains(t, stock(3).isAt(t.Context(), siteWithCounts(4, 3), 0), wrongResult)
}

func TestWhileKeysArriveOnlyTooManyAreAWrongResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, stock(3).awaitAt(ctx, siteWithCounts(0, 2, 3), 0))
		require.ErrorContains(t, stock(3).awaitAt(ctx, siteWithCounts(2, 4, 3), 0), wrongResult)

		err := stock(3).awaitAt(ctx, siteWithCounts(2), 0)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotContains(t, err.Error(), wrongResult)
	})
}
