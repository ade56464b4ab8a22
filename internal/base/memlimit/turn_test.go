package memlimit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// takeTurn starts work that takes some time, and returns how long it had to wait.
func takeTurn(l *memlimit.Limit, bytes int64, takes time.Duration) time.Duration {
	start := time.Now()
	time.AfterFunc(takes, l.AwaitTurn(bytes))
	return time.Since(start)
}

func TestOnlyWorkThatDoesNotFitTwiceTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 100 * time.Millisecond
		l := memlimit.New(512 * mib)
		for _, hasRoom := range []*memlimit.Limit{nil, memlimit.New(0), l} {
			takeTurn(hasRoom, 40*mib, takes)
			require.Zero(t, takeTurn(hasRoom, 40*mib, takes))
		}
		l.Track(memlimit.Tables, l.DataShare)
		l.Refresh()
		require.Zero(t, takeTurn(l, 40*mib, takes))
		require.Zero(t, takeTurn(l, mib, takes))
		require.Equal(t, takes, takeTurn(l, 40*mib, takes))
	})
}

func TestWorkThatNeverEndsDelaysOnlyTheNextTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := memlimit.New(memlimit.MinBytes)
		l.AwaitTurn(l.Room())
		require.Equal(t, time.Second, takeTurn(l, l.Room(), 0))
		require.Zero(t, takeTurn(l, l.Room(), 0))
	})
}

func TestATurnWaitsForASecondWhileTheProcessIsShortOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, isShort := memlimit.New(memlimit.MinBytes), new(process)
		l.UseProcess(isShort)
		isShort.Store(true)
		require.Zero(t, takeTurn(l, mib, 0), "small work takes no turn")
		require.Equal(t, time.Second, takeTurn(l, l.Room(), 0))
	})
}

func TestWorkThatHasWaitedTogetherDoesNotStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 700 * time.Millisecond
		l, isShort := memlimit.New(memlimit.MinBytes), new(process)
		l.UseProcess(isShort)
		isShort.Store(true)
		waits := make(chan time.Duration, 3)
		for range cap(waits) {
			go func() { waits <- takeTurn(l, l.Room(), takes) }()
		}
		require.Equal(t, []time.Duration{time.Second, time.Second + takes, time.Second + 2*takes}, []time.Duration{<-waits, <-waits, <-waits})
	})
}
