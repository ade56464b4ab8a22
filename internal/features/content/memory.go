package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// Each upload and download reserves memory for the chunk that it needs next, from a budget for its
// direction and from the node's limit. Further chunks in flight use spare memory, for which nobody
// waits. A client that pauses does not keep a reservation that others need; see download.go and
// upload_buffer.go.
const (
	budgetBytes = 256 << 20
	spareBytes  = 64 << 20
	// firstTimeout is how long a transfer waits for its budget before it has begun, and laterTimeout how
	// long it waits for memory after that, when a refusal would waste its work.
	firstTimeout, laterTimeout = 10 * time.Second, time.Minute
	// retryPause is the least time between two attempts to reserve.
	retryPause = 20 * time.Millisecond
	// ChunksInFlight is how many chunks one upload or download moves at a time.
	ChunksInFlight = 4
)

// errMemoryFull is the case of chunkstore.ErrFull in which the node has no memory for more data.
var errMemoryFull = fmt.Errorf("%w: no memory is left for data", chunkstore.ErrFull)

// budget is memory for chunks in flight. It is safe for concurrent use.
type budget struct {
	users  string // for errors
	own    *semaphore.Weighted
	shared *memlimit.Limit
	// used is the memory that is reserved. numWaiting counts the callers that wait for own.
	used, numWaiting atomic.Int64
}

func newBudget(users string, bytes int64, shared *memlimit.Limit) *budget {
	return &budget{users: users, own: semaphore.NewWeighted(bytes), shared: shared}
}

// tryReserve takes memory if that needs no waiting, and leaves at least half of the node's room.
func (b *budget) tryReserve(size int64) bool {
	if b.used.Load()+size > b.shared.Room()/2 || b.shared.HasWaiters() || !b.own.TryAcquire(size) {
		return false
	}
	if b.shared.TryReserve(size) != nil {
		b.own.Release(size)
		return false
	}
	b.used.Add(size)
	return true
}

// reserve takes memory for a transfer. It waits much longer for one that has begun.
func (b *budget) reserve(ctx context.Context, size int64, hasBegun bool) error {
	timeout := firstTimeout
	if hasBegun {
		timeout = laterTimeout
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !b.acquire(waiting, size) {
		return cmp.Or(ctx.Err(), fmt.Errorf("%w: other %s hold %d MiB", kv.ErrOverloaded, b.users, budgetBytes>>20))
	}
	err := b.shared.Reserve(ctx, size)
	for hasBegun && errors.Is(err, kv.ErrOverloaded) && (Goroutines{}).Sleep(waiting, retryPause) == nil {
		err = b.shared.Reserve(ctx, size)
	}
	if err != nil {
		b.own.Release(size)
		return err
	}
	b.used.Add(size)
	return nil
}

func (b *budget) acquire(ctx context.Context, size int64) bool {
	if b.own.TryAcquire(size) {
		return true
	}
	b.numWaiting.Add(1)
	defer b.numWaiting.Add(-1)
	return b.own.Acquire(ctx, size) == nil
}

func (b *budget) release(size int64) {
	b.used.Add(-size)
	b.shared.Release(size)
	b.own.Release(size)
}

// hasMemoryFor reports whether the node may add a chunk to its data. Repair and handoff may use the
// reserve for replication.
//
// A put leaves a sixteenth of the data's share to the tables, if chunks are kept in memory. The chunks of
// a refused upload stay until the next collection, and the node would be full for all that time.
func (n *Node) hasMemoryFor(h ref.Hash, size int, isPut bool) bool {
	limit := n.cfg.Memory
	if limit.Bytes() == 0 || n.store.IsIndexed(h) {
		return true
	}
	data := limit.Refresh() + n.store.MemoryFor(size)
	return data <= limit.DataShareWithReserve() && (!isPut || data-n.cfg.EvictableBytes() <= n.shareOfPuts())
}

// shareOfPuts returns the memory up to which puts may fill the node's data.
func (n *Node) shareOfPuts() int64 {
	share := n.cfg.Memory.DataShare()
	if n.store.IsInMemory() {
		share -= share / 16
	}
	return share
}
