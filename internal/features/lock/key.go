package lock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// While the cluster is unavailable, a call retries for at least retryTime and makes at least
	// minTries tries. The time allows for the election of a Raft leader. The number gets past the
	// two nodes that may be down in a cluster of five.
	retryTime, minTries = 5 * time.Second, 3
	// maxRequestTime limits one request, so that another node is tried in time.
	maxRequestTime = 4 * time.Second
	// cleanupTime limits a request that removes a record which would otherwise have to expire.
	cleanupTime = time.Second
	// The random delays before retries and claims have an upper bound that grows from minDelay to
	// maxDelay.
	minDelay, maxDelay = 50 * time.Millisecond, time.Second
)

var (
	errWrongTable = fmt.Errorf("%w: a lock needs a table that was created with --consistency strong and is not a bag; "+
		"in an eventual table, both sides of a network split could acquire it; in a Redis table, use SET with NX", kv.ErrUnsupported)
	errOtherData = fmt.Errorf("%w: the key holds other data, which was left as it is: use another key", kv.ErrBadLock)
)

// Store is what locks need of a node or a client.
type Store interface {
	kv.Transactor
	kv.Resumer
	// IsTemporary reports whether a call that has failed with err may succeed if it is repeated.
	IsTemporary(err error) bool
}

// Key is the key of one lock in a store.
type Key struct {
	Store       Store
	Table, Name string
}

// record is the value of a lock's key. Without a token it is a claim.
type record struct {
	ID    string `json:"kvnode_lock"`
	Name  string `json:"name"`
	Token uint64 `json:"token,string,omitempty"`
}

// recordOf decodes an entry. An absent key gives the zero record.
func recordOf(e kv.Entry) (r record, _ error) {
	if len(e.Values) > 0 {
		return record{}, errWrongTable
	}
	if !e.Deleted && (json.Unmarshal(e.Value, &r) != nil || r.ID == "") {
		return record{}, errOtherData
	}
	return r, nil
}

func (r record) encode() []byte {
	value, err := json.Marshal(r)
	if err != nil {
		panic("lock: a record cannot be encoded: " + err.Error())
	}
	return value
}

// holder returns the zero value for a claim, which may never become a lock.
func (r record) holder() kv.LockHolder {
	if r.Token == 0 {
		return kv.LockHolder{}
	}
	return kv.LockHolder{Name: r.Name, Token: r.Token}
}

func (k Key) has(r record) kv.Condition {
	return kv.Condition{Table: k.Table, Key: k.Name, Value: r.encode()}
}

func (k Key) get() kv.Step { return kv.Step{Op: kv.OpGet, Table: k.Table, Key: k.Name} }

func (k Key) put(r record, ttl time.Duration) kv.Step {
	return kv.Step{Op: kv.OpPut, Table: k.Table, Key: k.Name, Value: r.encode(), TTL: kv.TTLOf(ttl)}
}

// requestTime returns the time limit of one request for a lock with this time to live.
func requestTime(ttl time.Duration) time.Duration { return min(ttl/4, maxRequestTime) }

// txn sends one transaction, without the caller's call options.
func (k Key) txn(ctx context.Context, timeout time.Duration, t kv.Txn) (kv.TxnResult, error) {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, kv.CallOptions{}), timeout)
	defer cancel()
	result, err := k.Store.Txn(ctx, t)
	if errors.Is(err, kv.ErrUnsupported) {
		err = errWrongTable
	}
	return result, err
}

// read sends a transaction whose branches each get the key once, and decodes the result.
func (k Key) read(ctx context.Context, timeout time.Duration, t kv.Txn) (record, kv.Entry, error) {
	result, err := k.txn(ctx, timeout, t)
	if err != nil {
		return record{}, kv.Entry{}, err
	}
	if len(result.Entries) != 1 {
		return record{}, kv.Entry{}, fmt.Errorf("the store returned %d entries for one key", len(result.Entries))
	}
	r, err := recordOf(result.Entries[0])
	return r, result.Entries[0], err
}

// writeIf runs one step if a condition is true, and reports whether it was.
func (k Key) writeIf(ctx context.Context, timeout time.Duration, c kv.Condition, s kv.Step) (bool, error) {
	result, err := k.txn(ctx, timeout, kv.Txn{If: []kv.Condition{c}, Then: []kv.Step{s}})
	return result.Succeeded, err
}

// remove deletes the key if it has this record, and reports whether it had.
func (k Key) remove(ctx context.Context, timeout time.Duration, r record) (bool, error) {
	return k.writeIf(ctx, timeout, k.has(r), kv.Step{Op: kv.OpDelete, Table: k.Table, Key: k.Name})
}

// retry repeats a call after temporary errors.
func (k Key) retry(ctx context.Context, call func() error) error {
	var delays backoff
	began, tries := time.Now(), 0
	return wait.Retry(ctx, call, func(err error) (time.Duration, bool) {
		if tries++; tries >= minTries && time.Since(began) >= retryTime || !k.Store.IsTemporary(err) {
			return 0, false
		}
		defer delays.grow()
		return delays.next(), true
	})
}

// backoff produces random delays, which keep many clients from acting at the same time.
type backoff struct{ bound time.Duration }

func (b *backoff) next() time.Duration { return rand.N(max(b.bound, minDelay)) }

func (b *backoff) grow() { b.bound = min(4*max(b.bound, minDelay), maxDelay) }
