package gateway

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// RequestBytes is the memory that comes with a slot, for a stack and small buffers. A request
	// that needs no more reserves nothing, and so is served however little memory is free.
	RequestBytes = 16 << 10
	// maxWaited is how long a request may have waited for memory, and still wait once more. Together
	// with that last wait, a refusal comes within a second.
	maxWaited = 300 * time.Millisecond
)

// Reservation is the part of the node's memory that one request holds. It belongs to one goroutine.
type Reservation struct {
	admission *Admission
	bytes     int64 // including those that come with the slot
	waited    time.Duration
	// ofEndUser is the context of an end user's request, or nil.
	ofEndUser context.Context //nolint:containedctx // it ends with the reservation
}

// NewReservation returns an empty reservation.
func (a *Admission) NewReservation() Reservation { return Reservation{admission: a} }

// WaitInTurn makes Grow wait for the turn of the end user in ctx; see memlimit.WithUser.
func (r *Reservation) WaitInTurn(ctx context.Context) { r.ofEndUser = ctx }

// Bytes returns the size of the reservation.
func (r *Reservation) Bytes() int64 { return r.bytes }

// Grow reserves more memory, and may wait briefly for it. The error wraps kv.ErrOverloaded.
func (r *Reservation) Grow(size int64) error {
	if more := beyondSlot(r.bytes+size) - beyondSlot(r.bytes); more > 0 {
		ctx, mayWait := context.Background(), r.waited < maxWaited
		if r.ofEndUser != nil {
			ctx, mayWait = r.ofEndUser, r.waited < memlimit.MaxQueueWait
		}
		began := time.Now()
		if err := r.admission.reserve(ctx, more, mayWait); err != nil {
			return err
		}
		r.waited += time.Since(began)
	}
	r.bytes += size
	return nil
}

// Force is Grow for memory that cannot be refused, such as the response to an applied write.
func (r *Reservation) Force(size int64) {
	if more := beyondSlot(r.bytes+size) - beyondSlot(r.bytes); more > 0 {
		r.admission.memory.Force(more)
	}
	r.bytes += size
}

// Release returns all memory. The reservation may be used again.
func (r *Reservation) Release() {
	if held := beyondSlot(r.bytes); held > 0 {
		r.admission.memory.Release(held)
	}
	r.bytes = 0
}

func beyondSlot(size int64) int64 { return max(size-RequestBytes, 0) }

// Capped limits an estimate to a sixteenth of the node's memory, and to what fits however full the
// node is. It is for work that must remain possible, and that probably needs less than its estimate.
func (a *Admission) Capped(size int64) int64 {
	return min(fitInto(a.memory, size, 16), a.memory.Room()/3*2)
}

func (a *Admission) reserve(ctx context.Context, size int64, mayWait bool) (err error) {
	if mayWait {
		err = a.memory.Reserve(ctx, size)
	} else {
		err = a.memory.TryReserve(size)
	}
	if err != nil && ctx.Err() == nil {
		a.overloaded.Add(1)
	}
	return err
}
