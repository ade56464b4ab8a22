package recentsaves_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/kv"
)

// recorder notes the options of the last put, and answers it with err.
type recorder struct {
	kv.KeyStore

	last kv.CallOptions
	err  error
}

func (r *recorder) Put(ctx context.Context, _ string, _ []kv.KV, _ ...kv.WriteOption) (kv.Written, error) {
	r.last = kv.CallOptionsOf(ctx)
	return kv.Written{}, r.err
}

func TestOnlyRecentSavesThatMayCountAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list recentsaves.List
		store, seen := &recorder{}, kv.Entry{Key: "k", Value: []byte("old"), State: kv.Single, Context: "c", ReadID: 1, Siblings: make([]kv.Version, 1)}
		isRepeated := func(value string, opts ...kv.WriteOption) bool {
			_, err := list.Save(t.Context(), store, "t", seen, []byte(value), opts...)
			require.ErrorIs(t, err, store.err)
			return store.last.Retry > 0
		}
		require.False(t, isRepeated("a"))
		require.True(t, isRepeated("a"))
		require.False(t, isRepeated("a", kv.WithTTL(time.Hour)))
		<-time.After(11 * time.Minute)
		require.False(t, isRepeated("a"))
		for i := range 5000 {
			seen.Key = strconv.Itoa(i)
			require.False(t, isRepeated("a"))
		}
		seen.Key = "k"
		require.False(t, isRepeated("a"), "the list is bounded")

		store.err = kv.ErrInvalidValue
		require.False(t, isRepeated("refused"))
		require.False(t, isRepeated("refused"))
		store.err = kv.ErrNotAcknowledged
		isRepeated("in doubt")
		store.err = nil
		require.True(t, isRepeated("in doubt"))
	})
}

func TestOnlyARepetitionReturnsTheReadIDOfAnEarlierSave(t *testing.T) {
	var list recentsaves.List
	seen := kv.Entry{Key: "k", Value: []byte("old"), State: kv.Single, Context: "c", ReadID: 1, Siblings: make([]kv.Version, 1)}
	idOfSave := func(value string) uint64 {
		saved, err := list.Save(t.Context(), &recorder{}, "t", seen, []byte(value))
		require.NoError(t, err)
		require.NotZero(t, saved.ReadID)
		return saved.ReadID
	}
	first := idOfSave("a")
	require.Equal(t, first, idOfSave("a"))
	require.NotEqual(t, first, idOfSave("b"))
}
