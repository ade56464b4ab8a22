package kv_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestSaveNeverReadsAndRepeatsOnlyThatVeryWrite(t *testing.T) {
	t.Parallel()
	stale, lost := kv.ErrStaleContext, kv.ErrNotAcknowledged
	for name, c := range map[string]struct {
		key     string
		results []error
		calls   string
		want    error
	}{
		"success":                       {"", []error{nil}, "put1+first", nil},
		"a refusal":                     {"", []error{kv.ErrNoQuorum}, "put1+first", kv.ErrNoQuorum},
		"an old read":                   {"", []error{stale, nil}, "put1+first put1+first+base=v", nil},
		"a version that is on its way":  {"", []error{stale, stale, nil}, "put1+first put1+first+base=v put1+first+base=v", nil},
		"a lost answer":                 {"", []error{lost, kv.ErrNotReady, stale, nil}, "put1+first put1+true+retry put1+true+retry put1+true+retry+base=v", nil},
		"a refusal after a lost answer": {"", []error{lost, kv.ErrBadContext}, "put1+first put1+true+retry", lost},
		// The caller may have used its key before, so nothing is said about the first attempt.
		"the caller's key": {"job-7", []error{lost, nil}, "put1+true put1+true", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := &scriptedStore{results: c.results}
				_, err := kv.Save(withKey(t.Context(), c.key), store, "t", single(), []byte("w"))
				require.ErrorIs(t, err, c.want)
				require.NotErrorIs(t, err, kv.ErrBadContext)
				require.Equal(t, c.calls, store.calls())
			})
		})
	}
}

func withKey(ctx context.Context, key string) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key})
}

func TestUnconfirmedSaveIsRepeatedDaysLaterWithItsAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &scriptedStore{results: []error{kv.ErrNotAcknowledged}}
		_, err := kv.Save(t.Context(), store, "t", single(), []byte("w"))
		unconfirmed, is := errors.AsType[*kv.UnconfirmedSaveError](err)
		require.True(t, is)

		<-time.After(48 * time.Hour)
		store.results = []error{nil}
		_, err = kv.Save(withKey(t.Context(), unconfirmed.IdempotencyKey), store, "t", single(), []byte("w"))
		require.NoError(t, err)
		require.Len(t, store.ids, 1)
		require.InDelta(t, 48.0, store.retry.Hours(), 0.1)
		require.Greater(t, store.retry, 48*time.Hour+10*time.Second)
	})
}

func TestEachSaveIsANewEditUnlessNothingHasChanged(t *testing.T) {
	t.Parallel()
	var stored kv.Entry
	text, err := json.Marshal(single())
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &stored))
	store := &scriptedStore{results: []error{nil}}
	for _, value := range []string{"w", "w", "v"} {
		saved, err := kv.Save(t.Context(), store, "t", stored, []byte(value))
		require.NoError(t, err)
		require.True(t, saved.Exists())
		require.Equal(t, value, string(saved.Value))
	}
	require.Equal(t, "put1+first put2+first", store.calls())
}

func TestSaveRefusesAValueWithoutItsContext(t *testing.T) {
	t.Parallel()
	seen := single()
	seen.Context = ""
	_, err := kv.Save(t.Context(), &scriptedStore{}, "t", seen, []byte("w"))
	require.ErrorIs(t, err, kv.ErrBadContext)
}
