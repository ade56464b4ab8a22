package stopwatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSleepCountsAndTheWallClockDoesNot(t *testing.T) {
	const night, year = 8 * time.Hour, 365 * 24 * time.Hour
	slept := time.Hour
	s := start(func() time.Duration { return slept })
	require.Equal(t, time.Second, s.elapsed(time.Second, time.Second))
	slept += night
	require.Equal(t, night+2*time.Second, s.elapsed(2*time.Second, night+2*time.Second))
	require.Equal(t, night+3*time.Second, s.elapsed(3*time.Second, year))
	slept -= time.Millisecond // the system's two clocks are not read at the same instant
	require.Equal(t, night+4*time.Second, s.elapsed(4*time.Second, -year))
}

func TestStopwatchFollowsTheTimeOfABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Start()
		<-time.After(time.Hour)
		require.Equal(t, time.Hour, s.Elapsed())
	})
}
