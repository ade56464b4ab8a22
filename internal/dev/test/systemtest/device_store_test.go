package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

var errDisk = errors.New("input/output error")

// faultyQueueStore keeps a device's queue in memory.
type faultyQueueStore struct {
	// beforeCommit may delay a commit or fail it. It is called once.
	beforeCommit      atomic.Pointer[func() error]
	isBroken, isFull  atomic.Bool
	breaksAfterCommit atomic.Bool

	mu      sync.Mutex // guards records
	records map[string][]byte
}

func (s *faultyQueueStore) Load() (all []queue.Record, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isBroken.Load() {
		return nil, errDisk
	}
	for key, value := range s.records {
		all = append(all, queue.Record{Key: []byte(key), Value: value})
	}
	return all, nil
}

func (s *faultyQueueStore) Commit(records []queue.Record) error {
	if before := s.beforeCommit.Swap(nil); before != nil {
		if err := (*before)(); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		if s.records[string(r.Key)] = r.Value; r.Value == nil {
			delete(s.records, string(r.Key))
		}
	}
	if s.breaksAfterCommit.Swap(false) {
		s.isBroken.Store(true)
		return errDisk
	}
	return nil
}

func (s *faultyQueueStore) CheckRoom() error {
	if s.isFull.Load() {
		return kv.ErrOverloaded
	}
	return nil
}

// unsavedCopy stores nothing.
type unsavedCopy struct{}

func (unsavedCopy) Load(func(key, value []byte) error) error       { return nil }
func (unsavedCopy) LoadHidden(func(key, value []byte) error) error { return nil }
func (unsavedCopy) Commit([]follower.Op) error                     { return nil }

func TestADeviceShowsOnlyWhatItHasStored(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea")
	store := &faultyQueueStore{records: map[string][]byte{}}
	cfg := readreplica.Config{Cores: []string{n.HTTPAddr()}, Tables: []string{"stock"}}
	device.Attach(&cfg, device.Config{Queue: store, Copy: unsavedCopy{}, MaxPendingBytes: 1 << 16})
	r := openReplica(t, cfg)
	d := device.Of(r.Replica)
	require.NoError(t, r.AwaitReady(ctx))
	require.NoError(t, d.AwaitPending(ctx)) // it has stored the cluster's time, and is idle
	sell := func() error {
		return errOf(r.Put(ctx, "stock", oneKey("tea", fmt.Sprintf(`{"n":%d}`, stockIn(must(r.Get(ctx, "stock", "tea")))-1))))
	}
	expect := func(want int) {
		retryUntil(t, nil, func() error { return d.AwaitPending(ctx) })
		require.Equal(t, want, stockIn(must(r.Get(ctx, "stock", "tea"))))
		awaitStock(t, "tea", want, n)
	}

	// A frame arrives while the write is being stored.
	var meanwhile kv.Entry
	store.beforeCommit.Store(new(func() (err error) {
		meanwhile, err = restockAndRead(ctx, n, r.Replica)
		return err
	}))
	require.NoError(t, sell())
	require.Equal(t, 110, stockIn(meanwhile), "the write is not shown before it is stored")
	expect(109)

	store.beforeCommit.Store(new(func() error { return errDisk }))
	require.ErrorIs(t, sell(), kv.ErrNotAcknowledged)
	expect(109)

	store.breaksAfterCommit.Store(true)
	require.ErrorIs(t, sell(), kv.ErrNotAcknowledged)
	require.ErrorIs(t, sell(), kv.ErrNotReady)
	require.Equal(t, 109, stockIn(must(r.Get(ctx, "stock", "tea"))))
	require.Contains(t, must(r.Status(ctx)).ReadReplica.Problem, errDisk.Error())
	store.isBroken.Store(false)
	expect(108)
	require.NoError(t, d.Problem())

	require.ErrorIs(t, errOf(r.Put(ctx, "stock", []kv.KV{{Key: "large", Value: make([]byte, 1<<16)}})), kv.ErrOverloaded)
	store.isFull.Store(true)
	require.ErrorIs(t, sell(), kv.ErrOverloaded)
	expect(108)
}

func restockAndRead(ctx context.Context, n *kvnode.Node, r *readreplica.Replica) (kv.Entry, error) {
	if err := errors.Join(errOf(n.Modify(ctx, "stock", "tea", addStock(100))), r.Sync(ctx)); err != nil {
		return kv.Entry{}, err
	}
	return r.Get(ctx, "stock", "tea")
}
