package kv

import (
	"context"
	"iter"
	"time"
)

// Limits and defaults of locks.
const (
	// MinLockTTL leaves a holder time to renew its lock across the election of a Raft leader.
	MinLockTTL = 5 * time.Second
	// DefaultLockTTL also leaves time to give up on a frozen node and to try the others.
	DefaultLockTTL = 15 * time.Second
	// MaxLockNameBytes limits LockOptions.Name.
	MaxLockNameBytes = 1 << 10
)

// Locker is a Store or a client with locks, which also serve for leader election. A lock is one key
// of a strong table. An eventual table is ErrUnsupported, and a key that holds other data is
// ErrBadLock and is left as it is. The methods ignore [CallOptions], and retry for at least 5 s
// while the cluster is unavailable.
type Locker interface {
	// Lock acquires a lock, and renews it until it is released or lost. ctx limits only the
	// acquisition. Locks are not reentrant, and waiters are not served in order. It returns
	// ErrLockHeld if the lock is still held after LockOptions.Wait.
	Lock(ctx context.Context, table, key string, o LockOptions) (Lock, error)
	// LockHolder returns the current holder of a lock, or the zero value if there is none.
	LockHolder(ctx context.Context, table, key string) (LockHolder, error)
	// WatchLock yields the current holder and then each change, with the zero value for no holder.
	// It reconnects while the cluster is unavailable, and skips the holders that came and went in
	// that time. It lasts until ctx is done, the iteration stops, or an error is yielded.
	WatchLock(ctx context.Context, table, key string) iter.Seq2[LockHolder, error]
}

// LockOptions configures [Locker.Lock].
type LockOptions struct {
	// TTL is how long the lock outlasts a holder that has crashed. It is at least MinLockTTL, and
	// zero means DefaultLockTTL. A holder keeps its lock through an outage of about half that time.
	TTL time.Duration
	// Wait is how long to wait while the lock is held. Zero means not at all, and Forever means
	// until the context is done.
	Wait time.Duration
	// Name is shown to those who ask who holds the lock, and can be a leader's address, for
	// example. It is UTF-8 text, and need not be unique.
	Name string
}

// Lock is a lock that has been acquired. Its methods are safe for concurrent use.
//
// A process can be paused at any point, and then act on a lock that has since passed to another. To
// make that harmless, guard each write with Token or Condition.
type Lock interface {
	// Token returns the fencing token. It is constant, and greater than that of every earlier
	// holder. A resource should refuse a token that is lower than one that it has seen.
	Token() uint64
	// Condition returns a condition for a [Txn] that is true only while the cluster still records
	// this holder as having the lock.
	Condition() Condition
	// Context returns a context that is done when the lock is lost or released. Its cause is Err.
	Context() context.Context
	// Err returns nil while the lock is held, ErrLockLost once it is lost, and context.Canceled
	// once it is released. It reads the monotonic clock, so it is correct even directly after a
	// pause of the process. That clock may stand still while the whole machine is suspended.
	//
	// A lock that cannot be renewed counts as lost when a fifth of its time to live is left.
	Err() error
	// Expires returns the earliest time at which the lock can expire unless it is renewed again.
	// After a loss, the holder should have stopped its work by then.
	Expires() time.Time
	// Release stops renewing the lock and frees it. Call it even if the lock is lost; it then
	// returns ErrLockLost, and never frees another holder's lock. After an error the lock expires by
	// itself. Further calls return the same result.
	Release() error
}

// LockHolder describes the holder of a lock. The zero value means that nobody holds it.
type LockHolder struct {
	// Name is the holder's LockOptions.Name.
	Name string `json:"name"`
	// Token is the holder's fencing token, which is never 0.
	Token uint64 `json:"token,string"`
}
