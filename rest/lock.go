package rest

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Locker = (*Client)(nil)

// Lock acquires a lock on a key of a strong table, and renews it until it is released or lost; see
// [kv.Locker]. Given several addresses, it keeps the lock when one node fails, freezes or is cut
// off from the others. The user needs the right to write to the table. [Client.Close] neither
// releases a lock nor stops its renewal.
func (c *Client) Lock(ctx context.Context, table, key string, o kv.LockOptions) (kv.Lock, error) {
	return c.lockKey(table, key).Acquire(ctx, o)
}

// LockHolder returns the current holder of a lock, or the zero value if there is none.
func (c *Client) LockHolder(ctx context.Context, table, key string) (kv.LockHolder, error) {
	return c.lockKey(table, key).Holder(ctx)
}

// WatchLock yields the current holder of a lock and then each change; see [kv.Locker]. If the
// candidates for a role all wait for one lock, its holder is their leader.
func (c *Client) WatchLock(ctx context.Context, table, key string) iter.Seq2[kv.LockHolder, error] {
	return c.lockKey(table, key).Watch(ctx)
}

func (c *Client) lockKey(table, key string) lock.Key {
	return lock.Key{Store: lockStore{c}, Table: table, Name: key}
}

// lockStore implements [lock.Store].
type lockStore struct{ *Client }

// Txn makes the retry of a failed request go to the next node. The client would otherwise stay with
// a node that is ready but cut off from the majority.
func (s lockStore) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	node, _ := s.nodes.current()
	result, err := s.Client.Txn(ctx, t)
	if err != nil && s.IsTemporary(err) {
		s.nodes.skip(node)
	}
	return result, err
}

// IsTemporary consults the error table.
func (lockStore) IsTemporary(err error) bool { return ProblemOf(err).Exit == ExitUnavailable }
