package content

import (
	"bufio"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// The part of a chunk that an upload has received cannot be fetched again. So an upload whose client has
// stalled keeps its buffer, unless uploads hold much memory and others are waiting for some. It then
// loses the buffer, and fails when the client continues.
const (
	// readerBytes is the buffer through which an upload reads. A smaller value needs no other.
	readerBytes = 32 << 10
	// An upload has stalled if it has received less than readerBytes in stallChecks checks.
	stallInterval = 250 * time.Millisecond
	stallChecks   = 8
)

var errStalled = fmt.Errorf("%w: the upload had stalled, and its memory was needed for others: send it again", kv.ErrOverloaded)

// uploadBuffer collects one chunk of an upload. It is safe for concurrent use.
type uploadBuffer struct {
	node     *Node
	budget   *budget
	released func()

	mu    sync.Mutex            // guards the fields below
	bytes *[ref.ChunkBytes]byte // nil after release
	size  int
	// watch calls checkStall while the buffer is being filled, and is nil otherwise.
	watch *time.Timer
	// numIdleChecks counts the checks since the size was checkedSize. numRefused is the node's count of
	// refusals at the last one.
	checkedSize, numIdleChecks int
	numRefused                 uint64
}

// takeBuffer returns a buffer for the next chunk of an upload. One chunk at a time uses the budget of
// uploads. If there is no spare memory for another, it waits until that one is stored.
func (n *Node) takeBuffer(ctx context.Context, u *upload) (*uploadBuffer, error) {
	b := &uploadBuffer{node: n, budget: n.uploads, released: u.reservation.Unlock}
	switch {
	case u.reservation.TryLock():
	case n.spare.tryReserve(ref.ChunkBytes):
		b.budget, b.released = n.spare, func() {}
	default:
		u.reservation.Lock()
	}
	if b.budget == n.uploads {
		if err := n.uploads.reserve(ctx, ref.ChunkBytes, u.ref.Size > 0); err != nil {
			b.released()
			return nil, err
		}
	}
	var ok bool
	if b.bytes, ok = n.buffers.Get().(*[ref.ChunkBytes]byte); !ok {
		b.bytes = new([ref.ChunkBytes]byte)
	}
	return b, nil
}

// fill reads a chunk, which is valid until release. It looks one byte ahead, so the last chunk comes with
// errEnd. It waits for the client only in the reader's own buffer, so that this one can be taken away.
func (b *uploadBuffer) fill(from *bufio.Reader) (data []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.watch = time.AfterFunc(stallInterval, b.checkStall)
	defer func() {
		b.watch.Stop()
		b.watch = nil
	}()
	for {
		b.mu.Unlock()
		_, err = from.Peek(1)
		b.mu.Lock()
		switch {
		case b.bytes == nil:
			return nil, errStalled
		case err != nil || b.size == ref.ChunkBytes:
			return b.bytes[:b.size], err
		}
		n, _ := from.Read(b.bytes[b.size:]) // it returns what is buffered
		b.size += n
	}
}

func (b *uploadBuffer) checkStall() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.watch == nil {
		return
	}
	if b.numIdleChecks++; b.size-b.checkedSize >= readerBytes {
		b.checkedSize, b.numIdleChecks = b.size, 0
	}
	n, limit, before := b.node, b.node.cfg.Memory, b.numRefused
	b.numRefused = limit.NumRefused()
	isWanted := b.numRefused != before || limit.HasWaiters() || n.uploads.numWaiting.Load() > 0
	if b.numIdleChecks >= stallChecks && isWanted && n.uploads.used.Load()+n.spare.used.Load() > limit.Scale(budgetBytes)/2 {
		b.releaseLocked()
	} else {
		b.watch.Reset(stallInterval)
	}
}

// release frees the buffer. It may be called more than once.
func (b *uploadBuffer) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releaseLocked()
}

func (b *uploadBuffer) releaseLocked() {
	if b.bytes != nil {
		b.node.buffers.Put(b.bytes)
		b.bytes = nil
		b.budget.release(ref.ChunkBytes)
		b.released()
	}
}
