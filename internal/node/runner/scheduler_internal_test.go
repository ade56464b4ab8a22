package runner

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

func TestFunctionsLeaveOneProcessorFree(t *testing.T) {
	for processors, want := range map[int]int{1: 1, 2: 1, 4: 3, 64: maxSlots} {
		require.Equal(t, want, slotsFor(processors))
	}
}

func TestSlotGoesToThePluginThatHasUsedTheLeastTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, slow, fast := newScheduler(1), &queue{}, &queue{}
		for range 100 { // an idle plugin must not save this time up
			require.NoError(t, s.acquire(t.Context(), slow, 0))
			s.release(slow, 10*time.Millisecond)
		}
		require.NoError(t, s.acquire(t.Context(), slow, 0))
		var order strings.Builder
		start := func(name string, q *queue, took time.Duration) {
			go func() {
				if s.acquire(t.Context(), q, 0) == nil {
					order.WriteString(name)
					s.release(q, took)
				}
			}()
			synctest.Wait()
		}
		for range 4 {
			start("S", slow, 10*time.Millisecond)
		}
		for range 8 {
			start("f", fast, 3*time.Millisecond)
		}
		require.Equal(t, 12, s.numWaiting(), "nobody runs without a slot")
		s.release(slow, 10*time.Millisecond)
		synctest.Wait()
		require.Equal(t, "ffffSfffSfSS", order.String())
	})
}

func TestOnePluginCannotFillTheQueuesOfANode(t *testing.T) {
	for name, size := range map[string]struct{ calls, bytes int }{"calls": {maxWaitingCalls / 2, 0}, "bytes": {64, maxWaitingBytes / 128}} {
		t.Run(name, func(t *testing.T) {
			s := newScheduler(0)
			for _, q := range []*queue{{}, {}} {
				for range size.calls {
					_, err := s.enqueue(q, size.bytes)
					require.NoError(t, err)
				}
				require.ErrorIs(t, s.acquire(t.Context(), q, size.bytes), kv.ErrOverloaded)
			}
			require.ErrorIs(t, s.acquire(t.Context(), &queue{}, size.bytes), kv.ErrOverloaded)
		})
	}
}

func TestCallWaitsUntilItsDeadlineOrElseFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		patient, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s, began := newScheduler(0), time.Now()
		require.ErrorIs(t, s.acquire(t.Context(), &queue{}, 0), kv.ErrOverloaded)
		require.Equal(t, 5*time.Second, time.Since(began))
		require.ErrorIs(t, s.acquire(patient, &queue{}, 0), kv.ErrOverloaded)
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestCallerWhoGivesUpLeavesNothingBehind(t *testing.T) {
	s, q := newScheduler(1), &queue{}
	require.NoError(t, s.acquire(t.Context(), q, 0))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.acquire(ctx, q, 100), context.Canceled)
	s.release(q, 0)
	require.Equal(t, []int{1, 0, 0, 0, 0}, []int{s.free, s.calls, s.bytes, q.bytes, len(s.backlogged)})
}

func TestTrapsAreLoggedAtALimitedRate(t *testing.T) {
	var l trapLimiter
	now := time.Now()
	for i := range trapsPerSecond + 5 {
		isLogged, _ := l.admit(now)
		require.Equal(t, i < trapsPerSecond, isLogged)
	}
	isLogged, dropped := l.admit(now.Add(time.Second))
	require.True(t, isLogged)
	require.Equal(t, 5, dropped)
}

func TestWaitingCallsReserveTheirInputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, q := newScheduler(0), &queue{}
		s.memory = memlimit.New(64 << 20) // it has 7 MiB for requests
		first := make(chan error)
		go func() { first <- s.acquire(t.Context(), q, 4<<20) }()
		synctest.Wait()
		require.ErrorContains(t, s.acquire(t.Context(), q, 4<<20), "--max-memory")
		s.release(q, 0)
		require.NoError(t, <-first)
		require.Zero(t, s.memory.Usage()[memlimit.Requests])
	})
}
