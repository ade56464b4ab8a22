package kv_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// scriptedStore answers reads and writes from lists, whose last elements repeat, and logs the calls.
type scriptedStore struct {
	entries []kv.Entry
	results []error

	log []string
	ids []string
	// item, options and retry are those of the last write.
	retry   time.Duration
	item    kv.KV
	options kv.WriteOptions
}

func next[T any](list *[]T) T {
	first := (*list)[0]
	if len(*list) > 1 {
		*list = (*list)[1:]
	}
	return first
}

func (s *scriptedStore) Get(context.Context, string, string) (kv.Entry, error) {
	s.log = append(s.log, "get")
	e := next(&s.entries)
	if !e.Exists() {
		return e, kv.ErrNotFound
	}
	return e, nil
}

func (s *scriptedStore) Put(ctx context.Context, _ string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	s.item = kvs[0]
	return s.write(ctx, "put", opts)
}

func (s *scriptedStore) Delete(ctx context.Context, _ string, _ []string, opts ...kv.WriteOption) (kv.Written, error) {
	return s.write(ctx, "delete", opts)
}

// write logs a write with the number of its idempotency key.
func (s *scriptedStore) write(ctx context.Context, verb string, opts []kv.WriteOption) (kv.Written, error) {
	call := kv.CallOptionsOf(ctx)
	if call.IdempotencyKey != "" && !slices.Contains(s.ids, call.IdempotencyKey) {
		s.ids = append(s.ids, call.IdempotencyKey)
	}
	line := fmt.Sprint(verb, slices.Index(s.ids, call.IdempotencyKey)+1)
	if kind := kv.GatherOptions(opts...).Internal.Save; kind != caller.NoSave {
		line += "+" + string(kind)
	}
	if s.retry = call.Retry; call.Retry > 0 {
		line += "+retry"
	}
	if s.options = kv.GatherOptions(opts...); s.options.Base != nil {
		line += "+base=" + string(*s.options.Base)
	}
	s.log = append(s.log, line)
	return kv.Written{}, next(&s.results)
}

func (s *scriptedStore) calls() string { return strings.Join(s.log, " ") }

func single() kv.Entry {
	return kv.Entry{Value: []byte("v"), State: kv.Single, Siblings: make([]kv.Version, 1), Context: "c"}
}

func conflicting(state kv.State) kv.Entry {
	return kv.Entry{Value: []byte("v"), State: state, Siblings: make([]kv.Version, 2), Context: "c"}
}

func appendX(e kv.Entry) ([]byte, error) { return []byte(string(e.Value) + "x"), nil }

func TestModifyReadsAgainOnlyIfNothingWasWritten(t *testing.T) {
	t.Parallel()
	stale, lost := kv.ErrStaleContext, kv.ErrOutcomeUnknown
	for name, c := range map[string]struct {
		results []error
		calls   string
		want    error
	}{
		"success":                      {[]error{nil}, "get put1", nil},
		"a refusal":                    {[]error{kv.ErrNoQuorum}, "get put1", kv.ErrNoQuorum},
		"a stale context":              {[]error{stale, nil}, "get put1 put1+base=v", nil},
		"stale despite the base":       {[]error{stale, stale, nil}, "get put1 put1+base=v get put2", nil},
		"a failed condition":           {[]error{kv.ErrConflict, nil}, "get put1 get put2", nil},
		"a lost answer":                {[]error{lost, kv.ErrNotAcknowledged, kv.ErrNotReady, nil}, "get put1 put1+retry put1+retry put1+retry", nil},
		"a lost answer with the base":  {[]error{stale, lost, nil}, "get put1 put1+base=v put1+retry+base=v", nil},
		"stale after a lost answer":    {[]error{lost, stale, stale, nil}, "get put1 put1+retry put1+retry+base=v put1+retry+base=v", nil},
		"conflict after a lost answer": {[]error{lost, kv.ErrConflict}, "get put1 put1+retry", kv.ErrNotAcknowledged},
		"a conflict that is in doubt":  {[]error{errors.Join(kv.ErrNotAcknowledged, kv.ErrConflict), nil}, "get put1 put1+retry", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := &scriptedStore{entries: []kv.Entry{single()}, results: c.results}
				_, err := kv.Modify(t.Context(), store, "t", "k", appendX)
				require.ErrorIs(t, err, c.want)
				require.NotErrorIs(t, err, kv.ErrConflict)
				require.Equal(t, c.calls, store.calls())
				require.Equal(t, "vx c", string(store.item.Value)+" "+store.options.Context)
			})
		})
	}
}

func TestModifyGivesUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		results []error
		reads   int
		want    error
	}{
		{[]error{kv.ErrConflict}, 100, kv.ErrConflict},
		{[]error{kv.ErrStaleContext}, 5, kv.ErrStaleContext},
		{[]error{kv.ErrNotAcknowledged}, 1, kv.ErrNotAcknowledged},
		{[]error{context.DeadlineExceeded, kv.ErrStaleContext}, 1, kv.ErrNotAcknowledged},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, began := &scriptedStore{entries: []kv.Entry{single()}, results: c.results}, time.Now()
			_, err := kv.Modify(t.Context(), store, "t", "k", appendX)
			require.ErrorIs(t, err, c.want)
			require.Equal(t, c.reads, strings.Count(store.calls(), "get"))
			require.Less(t, time.Since(began), 12*time.Second)
		})
	}
}

func TestModifySaysWhetherItWasCanceledBeforeItsWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &scriptedStore{entries: []kv.Entry{single()}, results: []error{kv.ErrOutcomeUnknown}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := kv.Modify(ctx, store, "t", "k", appendX)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		store.log = nil
		_, err = kv.Modify(ctx, store, "t", "k", appendX)
		require.Equal(t, context.DeadlineExceeded, err)
		require.Equal(t, "get", store.calls())
	})
}

func TestModifyRefusesAnUnresolvedKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, state := range []kv.State{kv.Kept, kv.Failed, kv.Quarantined, kv.Disabled, kv.Unavailable} {
			store := &scriptedStore{entries: []kv.Entry{conflicting(state)}}
			_, err := kv.Modify(t.Context(), store, "t", "k", nil)
			require.ErrorIs(t, err, kv.ErrConflict)
			require.ErrorContains(t, err, string(state))
			require.Equal(t, state == kv.Unavailable, len(store.log) > 1, "only that state passes by itself")
		}

		store := &scriptedStore{entries: []kv.Entry{conflicting(kv.Unavailable), conflicting(kv.Resolved)}, results: []error{nil}}
		_, err := kv.Modify(t.Context(), store, "t", "k", appendX)
		require.NoError(t, err)
		require.Equal(t, "get get put1", store.calls())

		store = &scriptedStore{entries: []kv.Entry{conflicting(kv.Failed)}, results: []error{kv.ErrStaleContext, nil}}
		_, err = kv.Modify(t.Context(), store, "t", "k", appendX, kv.AllowUnresolved())
		require.NoError(t, err)
		require.Equal(t, "get put1 get put2", store.calls(), "the newest sibling is not the base")
	})
}

func TestModifyFollowsItsFunction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		entry        kv.Entry
		result, want error
		calls        string
	}{
		{single(), kv.ErrDeleteKey, nil, "get delete1 delete1+base=v"},
		{single(), kv.ErrLeaveKey, nil, "get"},
		{single(), kv.ErrConflict, kv.ErrConflict, "get"},
		{kv.Entry{Context: "c"}, kv.ErrDeleteKey, nil, "get"},
		{kv.Entry{Context: "c"}, nil, nil, "get put1 get put2"}, // an empty base would not say that the key was absent
	} {
		synctest.Test(t, func(t *testing.T) {
			store := &scriptedStore{entries: []kv.Entry{c.entry}, results: []error{kv.ErrStaleContext, nil}}
			_, err := kv.Modify(t.Context(), store, "t", "k", func(kv.Entry) ([]byte, error) { return nil, c.result })
			require.ErrorIs(t, err, c.want)
			require.Equal(t, c.calls, store.calls())
		})
	}
}

func TestModifyKeepsTheExpiryTime(t *testing.T) {
	t.Parallel()
	expiring, persistent := single(), single()
	expiring.Expires, persistent.Persistent = time.Unix(1e9, 0), true
	store := &scriptedStore{entries: []kv.Entry{persistent, expiring}, results: []error{nil}}
	modify := func(opts ...kv.WriteOption) {
		_, err := kv.Modify(t.Context(), store, "t", "k", appendX, opts...)
		require.NoError(t, err)
	}
	modify()
	require.True(t, store.item.Persistent)
	modify()
	require.Equal(t, expiring.Expires, store.item.Expires)
	modify(kv.WithTTL(time.Hour), kv.WithAck(kv.AckOne))
	require.Zero(t, store.item.Expires)
	require.Equal(t, kv.WriteOptions{Context: "c", Ack: kv.AckOne, TTL: new(time.Hour)}, store.options)
}

func TestModifyNeverWritesBlindly(t *testing.T) {
	t.Parallel()
	store := &scriptedStore{entries: []kv.Entry{{}}, results: []error{nil}}
	_, err := kv.Modify(t.Context(), store, "t", "k", appendX)
	require.NoError(t, err)
	require.Equal(t, kv.WriteOptions{Exists: new(false)}, store.options, "a read replica has no context for an absent key")

	for _, opt := range []kv.WriteOption{kv.WithContext("c"), kv.IfUnchanged("c"), kv.IfAbsent(), kv.WithBase(nil)} {
		_, err = kv.Modify(t.Context(), store, "t", "k", appendX, opt)
		require.ErrorIs(t, err, kv.ErrBadContext)
	}
	_, err = kv.Modify(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "id"}), store, "t", "k", appendX)
	require.ErrorIs(t, err, kv.ErrUnsupported)
}
