package kv_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// recordingCaller has sorted keys, and records the calls on them.
type recordingCaller struct {
	kv.FunctionCaller

	keys []string
	// callErrs fails calls by their key, and scanErrs scans by their first key.
	callErrs, scanErrs map[string]error

	called, idempotencyKeys []string
}

func (s *recordingCaller) Scan(_ context.Context, _ string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		if err := s.scanErrs[q.From]; err != nil {
			yield(kv.Entry{}, err)
			return
		}
		first, _ := slices.BinarySearch(s.keys, q.From)
		for _, key := range s.keys[first:min(first+q.Limit, len(s.keys))] {
			if !yield(kv.Entry{Key: key}, nil) {
				return
			}
		}
	}
}

func (s *recordingCaller) CallCommand(ctx context.Context, _ string, c kv.FunctionCall, _ ...kv.WriteOption) (kv.FunctionResult, error) {
	if !c.IfExists {
		return kv.FunctionResult{}, errors.New("the call could create its key")
	}
	s.called = append(s.called, c.Keys...)
	s.idempotencyKeys = append(s.idempotencyKeys, kv.CallOptionsOf(ctx).IdempotencyKey)
	return kv.FunctionResult{Reply: c.Arg}, s.callErrs[c.Keys[0]]
}

func TestCallAllCallsEachKeyOnceAcrossPagesAndCanContinueAfterAFailedScan(t *testing.T) {
	t.Parallel()
	store := new(recordingCaller)
	for i := range 2*kv.MaxBatch + 1 {
		store.keys = append(store.keys, fmt.Sprintf("%06d", i))
	}
	last := store.keys[2*kv.MaxBatch]
	store.scanErrs = map[string]error{last: kv.ErrNoQuorum}
	counts, err := kv.CallAll(t.Context(), store, "t", kv.RangeCall{})
	require.Equal(t, &kv.CallAllError{Key: last, Err: kv.ErrNoQuorum}, err)
	require.Equal(t, kv.CallCounts{Succeeded: 2 * kv.MaxBatch}, counts)

	store.scanErrs = nil
	_, err = kv.CallAll(t.Context(), store, "t", kv.RangeCall{From: last})
	require.NoError(t, err)
	require.Equal(t, store.keys, store.called)
}

func TestCallAllContinuesAfterARefusalAndStopsAtATrap(t *testing.T) {
	t.Parallel()
	store := &recordingCaller{keys: []string{"a", "b", "c", "d", "e"}, callErrs: map[string]error{
		"b": &kv.FunctionError{Reason: "no"}, "c": kv.ErrNotFound, "d": &kv.FunctionError{Trapped: true},
	}}
	var refused []string
	counts, err := kv.CallAll(t.Context(), store, "t", kv.RangeCall{Report: func(key string, _ kv.FunctionResult, refusal *kv.FunctionError) {
		refused = append(refused, fmt.Sprint(key, " ", refusal != nil))
	}})
	require.ErrorIs(t, err, kv.ErrTrapped)
	require.ErrorContains(t, err, `stopped at key "d"`)
	require.Equal(t, kv.CallCounts{Succeeded: 1, Refused: 1, Gone: 1}, counts)
	require.Equal(t, []string{"a false", "b true"}, refused)
	require.NotContains(t, store.called, "e")
}

func TestCallAllSendsNothingAfterItIsCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	store := &recordingCaller{keys: []string{"a", "b"}}
	_, err := kv.CallAll(ctx, store, "t", kv.RangeCall{Report: func(string, kv.FunctionResult, *kv.FunctionError) { cancel() }})
	require.Equal(t, &kv.CallAllError{Key: "b", Err: context.Canceled}, err)
	require.Equal(t, []string{"a"}, store.called)
}

func TestCallAllGivesEachKeyAStableIdempotencyKeyOfItsOwn(t *testing.T) {
	t.Parallel()
	store := &recordingCaller{keys: []string{"a", "na"}}
	for _, key := range []string{"run", "ru"} {
		_, err := kv.CallAll(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: key}), store, "t", kv.RangeCall{})
		require.NoError(t, err)
	}
	require.Equal(t, "0b2075cc4c0d88e3b0e6d5f31df1e35c6f833cf5b129710243462b86a50d1be7", store.idempotencyKeys[0])
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(store.idempotencyKeys))), 4)
}
