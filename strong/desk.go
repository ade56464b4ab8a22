package strong

import (
	"cmp"
	"math"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// callBytes is the fixed overhead charged for each call, in addition to its keys and values.
const callBytes = 512

// waiter is a call that has not been answered yet. ID 0 marks an internal call, which gets no
// reply.
type waiter struct {
	id       uint64
	deadline time.Duration
	bytes    int
}

func allWaiters(waiter) bool { return true }

// admission bounds the memory held by waiting calls, and collects the replies of a step.
type admission struct {
	freeBytes int
	replies   []Reply
}

// admit charges a call against the limit. Even on error it returns a waiter, which must be passed
// to reply to release the charge.
func (d *admission) admit(call Call, now time.Duration) (w waiter, err error) {
	w = waiter{call.ID, now + min(cmp.Or(call.Timeout, DefaultTimeout), math.MaxInt64-now), callBytes}
	if call.Request != nil {
		w.bytes += call.Request.Size()
		err = call.Request.Validate()
	}
	if d.freeBytes -= w.bytes; d.freeBytes < 0 && err == nil {
		err = kv.ErrOverloaded
	}
	return w, err
}

func (d *admission) reply(w waiter, r Reply) {
	d.freeBytes += w.bytes
	if r.ID = w.id; r.ID != 0 {
		d.replies = append(d.replies, r)
	}
}
