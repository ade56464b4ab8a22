package readreplica

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.Locker = (*Replica)(nil)

// Lock acquires a lock, and renews it at whichever core the replica follows; see [kv.Locker]. Release
// it before closing the replica.
func (r *Replica) Lock(ctx context.Context, table, key string, o kv.LockOptions) (kv.Lock, error) {
	return r.lockKey(table, key).Acquire(ctx, o)
}

// LockHolder returns the current holder of a lock, or the zero value if there is none.
func (r *Replica) LockHolder(ctx context.Context, table, key string) (kv.LockHolder, error) {
	return r.lockKey(table, key).Holder(ctx)
}

// WatchLock yields the current holder of a lock and then each change; see [kv.Locker].
func (r *Replica) WatchLock(ctx context.Context, table, key string) iter.Seq2[kv.LockHolder, error] {
	return r.lockKey(table, key).Watch(ctx)
}

func (r *Replica) lockKey(table, key string) lock.Key {
	return lock.Key{Store: lockStore{r}, Table: table, Name: key}
}

// lockStore implements [lock.Store].
type lockStore struct{ *Replica }

// IsTemporary is false for all errors once the replica is closed.
func (s lockStore) IsTemporary(err error) bool {
	return !s.follower.Snapshot().IsClosed() && rest.ProblemOf(err).Exit == rest.ExitUnavailable
}
