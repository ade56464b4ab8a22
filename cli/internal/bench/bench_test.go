package bench

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// answerAfter is a server that takes d for each request.
func answerAfter(d time.Duration) func(context.Context, bool) error {
	return func(ctx context.Context, _ bool) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func TestBenchChargesAStallToEveryRequestThatItDelays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, reports := 0, 0
		f := benchPlan{Rate: 100, Time: 10 * time.Second, Connections: 1}.run(t.Context(), func(context.Context, bool) error {
			if calls++; calls == 300 {
				<-time.After(2 * time.Second)
			}
			return nil
		}, func(benchStats) { reports++ })
		require.Equal(t, 1000, calls)
		// A fifth of the requests were due during the stall, and half of these waited over a second.
		require.Zero(t, f.All.Latency.P50)
		require.InEpsilon(t, time.Second, f.All.Latency.P90, 0.04)
		require.InEpsilon(t, 1900*time.Millisecond, f.All.Latency.P99, 0.04)
		require.Equal(t, percentiles{Max: 2 * time.Second}, f.All.Service, "what a closed loop would report")
		require.InDelta(t, 100, reports, 1, "progress continues during the stall")
	})
}

func TestBenchKeepsRateAndMixWhileAnswersAreSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := benchPlan{Rate: 300, Time: time.Second, Reads: 95, Connections: 64}.run(t.Context(), answerAfter(200*time.Millisecond), func(benchStats) {})
		require.Equal(t, []int64{285, 15, 0}, []int64{f.Get.Requests, f.Put.Requests, f.All.Missed})
		require.Equal(t, 200*time.Millisecond, f.All.Latency.Max)
	})
}

func TestBenchEndsUnderOverloadAndCountsWhatItCouldNotSend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := benchPlan{Rate: 100, Time: 9 * time.Second, Connections: 1}.run(t.Context(), answerAfter(time.Second), func(benchStats) {})
		require.Equal(t, 10*time.Second, f.Elapsed)
		require.Equal(t, []int64{900, 890}, []int64{f.All.Requests, f.All.Missed})
		require.InEpsilon(t, 1, f.PerSecond, 0.001)
		require.InEpsilon(t, 5500*time.Millisecond, f.All.Latency.P50, 0.04)
	})
}

func TestBenchCountsBillionsOfMissedRequestsInBulk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := benchLoad{Rate: 1_000_000, Time: 24 * time.Hour, Reads: 25, began: time.Now()}
		<-time.After(l.Time)
		f := l.finish(false)
		require.Equal(t, []int64{21_600_000_000, 64_800_000_000}, []int64{f.Get.Missed, f.Put.Missed})
		require.InEpsilon(t, 12*time.Hour, f.All.Latency.P50, 0.04)
	})
}

func TestBenchInterruptedCountsDueRequestsAsMissedNotFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f := benchPlan{Rate: 100, Time: time.Hour, Connections: 4}.run(ctx, answerAfter(time.Hour), func(benchStats) {})
		require.True(t, f.Interrupted)
		require.Equal(t, []int64{100, 100, 0}, []int64{f.All.Requests, f.All.Missed, f.All.Failed})
		require.Equal(t, time.Second, f.All.Latency.Max)
	})
}

func TestBenchCountsFailuresAndContinues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := benchPlan{Rate: 100, Time: time.Second, Reads: 70, Connections: 4}.run(t.Context(), func(_ context.Context, isGet bool) error {
			if isGet {
				return nil
			}
			return kv.ErrOverloaded
		}, func(benchStats) {})
		require.Equal(t, []int64{0, 30}, []int64{f.Get.Failed, f.Put.Failed})
		require.InEpsilon(t, 70, f.PerSecond, 0.001)
		require.ErrorIs(t, f.firstError, kv.ErrOverloaded)
	})
}

// A put of an unchanged value creates no version, and waits for no replication.
func TestBenchPutsANewValueEachTime(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 8, 100} {
		table := &benchTable{keys: 1, valueBytes: size, noise: make([]byte, 1+size)}
		first, second := table.entry(0), table.entry(0)
		require.Len(t, first.Value, size)
		require.NotEqual(t, first.Value, second.Value)
	}
}

func TestBenchProgressShowsAStallWhileItLasts(t *testing.T) {
	t.Parallel()
	plan := benchPlan{Rate: 500, Time: 5 * time.Second}
	require.Contains(t, plan.progress(benchStats{Elapsed: 3 * time.Second, All: requestStats{Requests: 700}}), "700 done, 800 waiting")
}
