package lock

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// AcquireUnchecked is Acquire without the minimum time to live, for tests that wait for expiry.
func (k Key) AcquireUnchecked(ctx context.Context, o kv.LockOptions) (kv.Lock, error) {
	return k.acquire(ctx, o)
}
