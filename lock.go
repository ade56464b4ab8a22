package kvnode

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.Locker = (*Node)(nil)

// Lock acquires a lock on a key of a strong table, and renews it until it is released or lost; see
// [kv.Locker]. Release it before you close the node, or others must wait until it expires.
func (n *Node) Lock(ctx context.Context, table, key string, o LockOptions) (Lock, error) {
	return n.lockKey(table, key).Acquire(ctx, o)
}

// LockHolder returns the current holder of a lock, or the zero value if there is none.
func (n *Node) LockHolder(ctx context.Context, table, key string) (LockHolder, error) {
	return n.lockKey(table, key).Holder(ctx)
}

// WatchLock yields the current holder of a lock and then each change; see [kv.Locker]. If the
// candidates for a role all wait for one lock, its holder is their leader.
func (n *Node) WatchLock(ctx context.Context, table, key string) iter.Seq2[LockHolder, error] {
	return n.lockKey(table, key).Watch(ctx)
}

func (n *Node) lockKey(table, key string) lock.Key {
	return lock.Key{Store: lockStore{n}, Table: table, Name: key}
}

// lockStore implements [lock.Store].
type lockStore struct{ *Node }

// IsTemporary is false for all errors once the node has stopped.
func (s lockStore) IsTemporary(err error) bool {
	select {
	case <-partsOf(s.Node).Done():
		return false
	default:
		return rest.ProblemOf(err).Exit == rest.ExitUnavailable
	}
}
