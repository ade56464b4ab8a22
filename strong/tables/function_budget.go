package tables

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/functions"
	"github.com/kvnode/kvnode/kv"
)

// maxReplyBytesPerHour bounds the large replies that one node puts into receipts. Every replica
// stores a receipt for an hour, and nobody can delete it early, so without a bound a few thousand
// calls could fill all disks.
const maxReplyBytesPerHour = 128 << 20

var errReplyBudget = fmt.Errorf("%w: within an hour, this node has stored %d MiB of replies larger than %d KiB for idempotency keys; "+
	"let the function reply less, or call it without a key", kv.ErrOverloaded, maxReplyBytesPerHour>>20, smallReceiptBytes>>10)

// replyBudget counts the bytes of large replies whose receipts have not expired. The zero value is
// ready for use, and it is safe for concurrent use.
type replyBudget struct {
	mu sync.Mutex
	// slots is a ring with one element for each minute.
	slots [receiptTTL/time.Minute + 1]struct {
		minute time.Duration
		bytes  int
	}
}

// take counts bytes at the monotonic time now, or returns errReplyBudget if they do not fit.
func (b *replyBudget) take(now time.Duration, bytes int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	minute, total := now.Truncate(time.Minute), bytes
	for i := range b.slots {
		if minute-b.slots[i].minute > receiptTTL {
			b.slots[i].bytes = 0
		}
		total += b.slots[i].bytes
	}
	if total > maxReplyBytesPerHour {
		return errReplyBudget
	}
	slot := &b.slots[int(minute/time.Minute)%len(b.slots)]
	slot.minute, slot.bytes = minute, slot.bytes+bytes
	return nil
}

// budgetedFunction is the function of one call with an idempotency key. It fails if its reply is
// large and does not fit in the node's replyBudget.
type budgetedFunction struct {
	functions.Function

	store *Store
	// taken is what earlier runs of this call have counted. At most one of them commits.
	taken int
}

// Run implements functions.Function.
func (f *budgetedFunction) Run(ctx context.Context, in functions.Input) (functions.Output, error) {
	out, err := f.Function.Run(ctx, in)
	if size := len(out.Reply); err == nil && size > max(smallReceiptBytes, f.taken) {
		if err := f.store.replies.take(f.store.clock.Now(), size-f.taken); err != nil {
			return functions.Output{}, err
		}
		f.taken = size
	}
	return out, err
}
