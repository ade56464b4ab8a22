package content

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kvnode/kvnode/kv"
)

// Each upload and download reserves memory for one chunk and keeps it to its end, so other clients
// cannot cut it off. Uploads and downloads have separate budgets for that. Further chunks in flight
// use spare memory, for which nobody waits.
const (
	budgetBytes = 256 << 20
	spareBytes  = 64 << 20
	// memoryTimeout is how long an upload or download waits for its reservation.
	memoryTimeout = 10 * time.Second
	// ChunksInFlight is how many chunks one upload or download moves at a time.
	ChunksInFlight = 4
)

// reserve takes memory from the budget of the named users. The caller releases it.
func reserve(ctx context.Context, budget *semaphore.Weighted, size int64, users string) error {
	if budget.TryAcquire(size) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	if budget.Acquire(waiting, size) == nil {
		return nil
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("%w: other %s hold %d MiB", kv.ErrOverloaded, users, budgetBytes>>20))
}
