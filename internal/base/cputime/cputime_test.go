//go:build unix

package cputime_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/cputime"
)

func TestAPauseIsNotWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := cputime.Start()
		synctest.Sleep(time.Hour)
		require.Less(t, watch.Elapsed(), time.Minute)
	})
}

func TestWorkIsCounted(t *testing.T) {
	watch, numCalls := cputime.Start(), 0
	for ; watch.Elapsed() < 10*time.Millisecond; numCalls++ {
		require.Less(t, numCalls, 100_000_000)
	}
	require.Equal(t, time.Millisecond, watch.Limit(time.Millisecond))
}
