package lock_test

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
)

// fakeKey is one key of a strong table, for tests in synctest bubbles.
type fakeKey struct {
	requests atomic.Int64

	mu      sync.Mutex // guards the fields below
	value   []byte     // nil if the key is absent
	version uint64     // of the latest change
	changed chan struct{}
}

func newFakeKey() *fakeKey { return &fakeKey{changed: make(chan struct{})} }

// fault stands between a client and the key. It decides whether and when to call apply.
type fault func(ctx context.Context, apply func() kv.TxnResult) (kv.TxnResult, error)

// client returns the lock as a new client sees it, and that client.
func (f *fakeKey) client() (lock.Key, *fakeClient) {
	c := &fakeClient{key: f}
	return lock.Key{Store: c, Table: "locks", Name: "k"}, c
}

func (f *fakeKey) set(value []byte) {
	f.apply(kv.Txn{Then: []kv.Step{{Op: kv.OpPut, Value: value}}})
}

func (f *fakeKey) state() (kv.Entry, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.entryLocked(), f.changed
}

func (f *fakeKey) contents() string {
	e, _ := f.state()
	return string(e.Value)
}

func (f *fakeKey) entryLocked() kv.Entry {
	if f.value == nil {
		return kv.Entry{Deleted: true, Context: "0"}
	}
	return kv.Entry{Value: f.value, Context: strconv.FormatUint(f.version, 10)}
}

func (f *fakeKey) apply(t kv.Txn) kv.TxnResult {
	f.mu.Lock()
	defer f.mu.Unlock()
	result, steps := kv.TxnResult{Succeeded: true}, t.Then
	for _, c := range t.If {
		exists := f.value != nil
		if c.Exists != nil && *c.Exists != exists || c.Value != nil && !bytes.Equal(c.Value, f.value) || c.Version != nil && (!exists || *c.Version != f.version) {
			result.Succeeded, steps = false, t.Else
		}
	}
	for _, s := range steps {
		if s.Op == kv.OpGet {
			result.Entries = append(result.Entries, f.entryLocked())
		} else {
			f.writeLocked(s.Value, s.TTL)
		}
	}
	return result
}

func (f *fakeKey) writeLocked(value []byte, ttl kv.TTL) {
	f.value = value
	f.version++
	close(f.changed)
	f.changed = make(chan struct{})
	if d, _ := ttl.Duration(); d != kv.Forever {
		written := f.version
		time.AfterFunc(d, func() {
			f.apply(kv.Txn{If: []kv.Condition{{Version: &written}}, Then: []kv.Step{{Op: kv.OpDelete}}})
		})
	}
}

// fakeClient implements lock.Store.
type fakeClient struct {
	key   *fakeKey
	fault atomic.Pointer[fault]
	// isDeaf makes watches report nothing.
	isDeaf bool
}

func (c *fakeClient) inject(f fault) { c.fault.Store(&f) }

func (c *fakeClient) heal() { c.fault.Store(nil) }

func (c *fakeClient) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	c.key.requests.Add(1)
	if o := kv.CallOptionsOf(ctx); o.Local || o.IdempotencyKey != "" {
		return kv.TxnResult{}, kv.ErrBadTxn
	}
	if f := c.fault.Load(); f != nil {
		return (*f)(ctx, func() kv.TxnResult { return c.key.apply(t) })
	}
	return c.key.apply(t), nil
}

func (c *fakeClient) WatchSince(ctx context.Context, _ string, _ kv.Pattern, _ string) (iter.Seq2[kv.Change, error], error) {
	return func(yield func(kv.Change, error) bool) {
		e, changed := c.key.state()
		if c.isDeaf {
			changed = nil
		}
		for ok := yield(kv.Change{Entry: e, Deleted: e.Deleted}, nil) && yield(kv.Change{Mark: kv.Synced}, nil); ok; {
			select {
			case <-changed:
				e, changed = c.key.state()
				ok = yield(kv.Change{Entry: e, Deleted: e.Deleted}, nil)
			case <-ctx.Done():
				yield(kv.Change{}, ctx.Err())
				return
			}
		}
	}, nil
}

func (*fakeClient) IsTemporary(err error) bool {
	return errors.Is(err, kv.ErrNoQuorum) || errors.Is(err, kv.ErrOutcomeUnknown) || errors.Is(err, context.DeadlineExceeded)
}

func failWith(err error) fault {
	return func(context.Context, func() kv.TxnResult) (kv.TxnResult, error) { return kv.TxnResult{}, err }
}

// loseResponse applies every request, but loses the response to the one with this number.
func loseResponse(number int64) fault {
	var seen atomic.Int64
	return func(_ context.Context, apply func() kv.TxnResult) (kv.TxnResult, error) {
		if result := apply(); seen.Add(1) != number {
			return result, nil
		}
		return kv.TxnResult{}, kv.ErrOutcomeUnknown
	}
}
