package requeststats_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/requeststats"
)

func newSet() *requeststats.Set {
	return requeststats.New(func(string) requeststats.Kind { return requeststats.Strong })
}

func TestEachRequestIsCountedOnceInCumulativeBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newSet()
		set.Route("unused")
		for status, took := range map[int]time.Duration{200: time.Millisecond, 204: 2 * time.Millisecond, 404: time.Minute} {
			request := set.Route("get").Begin("t")
			<-time.After(took)
			request.End(status)
			request.End(500)
		}
		require.Len(t, set.Series(), 1)
		s := set.Series()[0]
		require.Equal(t, "get strong", s.Route+" "+s.Kind.String())
		require.Equal(t, map[string]uint64{"2xx": 2, "4xx": 1, "5xx": 0}, s.Statuses)
		require.Equal(t, []uint64{0, 1, 2, 2, 3}, []uint64{s.Buckets[0.0005], s.Buckets[0.001], s.Buckets[0.0025], s.Buckets[10], s.Count})
		require.InDelta(t, 60.003, s.Seconds, 1e-9)
	})
}

func TestRecordingAllocatesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	route := newSet().Route("get")
	require.Zero(t, testing.AllocsPerRun(10, func() {
		request := route.Begin("t")
		request.End(200)
	}))
}
