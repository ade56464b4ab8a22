package tables

// Reserving memory.
//
// A call reserves what it keeps of the rows that it reads, and the copies of what it writes. The size
// of a row is known only once it has been read. If it then does not fit, the call drops it, waits for
// room, and reads it again. store.Throttle bounds the rows that are read but not yet reserved.
//
// A transaction reserves everything before its commit, so a refusal means that it had no effect.

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

const (
	// unreservedBytes is what a call may use without a reservation, and half of its smallest one.
	unreservedBytes = 64 << 10
	// rowBytes is the memory of a row and of the kv.Entry made from it, apart from its key and value.
	rowBytes = 512
	// writeCopies counts a transaction's copy of a value and the encoded proposal. Later copies belong
	// to the node, which tracks them.
	writeCopies = 2
)

// memoryLimiter is optionally implemented by the node passed to [New].
type memoryLimiter interface {
	// MemoryLimit returns the node's limit, and whether its store is in memory.
	MemoryLimit() (_ *memlimit.Limit, isVolatile bool)
}

// reservation is the memory of one call. It is not safe for concurrent use.
type reservation struct {
	limit *memlimit.Limit
	// reads and writes are the bytes in use, and held is what has been reserved for both.
	reads, writes, held int
	// refused is the total that the call would have held, if its latest reservation was refused.
	refused int
	// mayWait allows one wait for room. A call that holds memory never waits, since it could be waiting
	// for others that do the same.
	mayWait bool
}

func (s *Store) newReservation() reservation { return reservation{limit: s.memory, mayWait: true} }

func (r *row) memoryBytes() int {
	bytes := rowBytes + len(r.Key) + len(r.Value)
	if r.isBag {
		bytes += bagValueBytes * bag.Count(r.Value)
	}
	return bytes
}

// read returns the row that get reads, with its memory reserved. get may be called twice.
func (m *reservation) read(get func() (row, error)) (row, error) {
	r, err := get()
	if err != nil {
		return r, err
	}
	reads := m.reads + r.memoryBytes()
	if m.tryGrow(reads + m.writes) {
		m.reads = reads
		return r, nil
	}
	if err := m.grow(reads + m.writes); err != nil {
		return row{}, err
	}
	m.reads = reads
	return get()
}

// keep reserves memory that has been read already. It does not wait, because that memory would not be
// counted meanwhile.
func (m *reservation) keep(bytes int) error {
	m.mayWait = false
	err := m.grow(m.reads + bytes + m.writes)
	if err == nil {
		m.reads += bytes
	}
	return err
}

// write reserves the copies of writes that have this size in total.
func (m *reservation) write(bytes int) error {
	writes := max(m.writes, writeCopies*bytes)
	err := m.grow(m.reads + writes)
	if err == nil {
		m.writes = writes
	}
	return err
}

// tryWrite is like write, for something that can be left out.
func (m *reservation) tryWrite(bytes int) bool {
	return m.tryGrow(m.reads+max(m.writes, writeCopies*bytes)) && m.write(bytes) == nil
}

// missing returns how much more to reserve, for this many bytes in total.
func (m *reservation) missing(bytes int) int {
	if m.limit == nil || bytes <= max(m.held, unreservedBytes) {
		return 0
	}
	return max(bytes-m.held, 2*unreservedBytes)
}

func (m *reservation) tryGrow(bytes int) bool {
	more := m.missing(bytes)
	if more > 0 && !m.limit.ReserveIfFree(int64(more)) {
		return false
	}
	m.held += more
	return true
}

func (m *reservation) grow(bytes int) (err error) {
	if m.tryGrow(bytes) {
		return nil
	}
	more := m.missing(bytes)
	if m.mayWait && m.held == 0 {
		err = m.limit.Reserve(context.Background(), int64(more)) // the wait is short
	} else {
		err = m.limit.TryReserve(int64(more))
	}
	if m.mayWait = false; err != nil {
		m.refused = m.held + more
		return m.explain(err, 0)
	}
	m.held, m.refused = m.held+more, 0
	return nil
}

// explain replaces a refusal if the call could not fit even alone, so that nobody retries it. callerBytes
// is what the caller holds for the same request.
func (m *reservation) explain(err error, callerBytes int64) error {
	if m.refused == 0 || !errors.Is(err, kv.ErrOverloaded) {
		return err
	}
	needed, room := int64(m.refused)+callerBytes, m.limit.Room()
	if needed <= room {
		return err
	}
	return reword.As(fmt.Sprintf("transaction too large: it needs at least %d MiB of memory, and the node has %d MiB for requests: "+
		"split it, or raise --max-memory", (needed+1<<20-1)>>20, room>>20), kv.ErrTxnTooLarge)
}

// releaseReads releases what was read, and keeps what was written.
func (m *reservation) releaseReads() {
	m.reads = 0
	m.shrink(m.writes)
}

func (m *reservation) release() {
	m.reads, m.writes = 0, 0
	m.shrink(0)
}

// releaseAfterResponse is like release, but leaves what was read to the caller's memlimit.Account.
func (m *reservation) releaseAfterResponse(ctx context.Context) {
	m.shrink(m.reads)
	m.limit.ReleaseAfterResponse(ctx, int64(m.held))
	m.reads, m.writes, m.held = 0, 0, 0
}

// finish ends a call, and returns its error. One that has failed returns no rows.
func (m *reservation) finish(ctx context.Context, err error) error {
	if err == nil {
		m.releaseAfterResponse(ctx)
		return nil
	}
	m.release()
	if account, ok := ctx.Value(memlimit.AccountKey{}).(*memlimit.Account); ok {
		return m.explain(err, account.Bytes())
	}
	return err
}

func (m *reservation) shrink(bytes int) {
	if m.held > bytes {
		m.limit.Release(int64(m.held - bytes))
		m.held = bytes
	}
}

// valueBytes returns the size of the values in a request.
func (r request) valueBytes() (bytes int) {
	for _, arg := range r {
		switch arg := arg.(type) {
		case []byte:
			bytes += len(arg)
		case []kv.KV:
			for _, item := range arg {
				bytes += len(item.Value)
			}
		case kv.Txn:
			for _, step := range arg.Then {
				bytes += len(step.Value)
			}
		}
	}
	return bytes
}
