package tables

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

func TestReplyBudgetReturnsOnlyOnceTheReceiptsHaveExpired(t *testing.T) {
	t.Parallel()
	var b replyBudget
	const half = maxReplyBytesPerHour / 2
	require.NoError(t, b.take(59*time.Second, half))
	require.NoError(t, b.take(30*time.Minute, half))
	require.ErrorIs(t, b.take(receiptTTL+58*time.Second, 1), kv.ErrOverloaded)
	require.ErrorIs(t, b.take(receiptTTL+time.Minute, half+1), kv.ErrOverloaded)
	require.NoError(t, b.take(receiptTTL+time.Minute, half))
	require.ErrorIs(t, b.take(receiptTTL+30*time.Minute, 1), kv.ErrOverloaded)
	require.NoError(t, b.take(100*time.Hour, maxReplyBytesPerHour))
}

type stoppedClock struct{ strong.Caller }

func (stoppedClock) Now() time.Duration { return 0 }

// echo replies with its argument.
type echo struct{ functions.Function }

func (echo) Run(_ context.Context, in functions.Input) (functions.Output, error) {
	return functions.Output{Reply: in.Arg}, nil
}

func TestReplyBudgetCountsEachCallOnceAndNoSmallReply(t *testing.T) {
	t.Parallel()
	s, arg := New(stoppedClock{}), make([]byte, kv.MaxCallBytes)
	callTwice := func(size int) (err error) {
		f := &budgetedFunction{Function: echo{}, store: s}
		for range 2 {
			_, err = f.Run(t.Context(), functions.Input{Arg: arg[:size]})
		}
		return err
	}
	for range maxReplyBytesPerHour / len(arg) {
		require.NoError(t, callTwice(len(arg)))
	}
	require.ErrorIs(t, callTwice(smallReceiptBytes+1), kv.ErrOverloaded)
	require.NoError(t, callTwice(smallReceiptBytes))
}
