package strong

import (
	"cmp"
	"math"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// callBytes is what a call counts for beside its keys and values.
const callBytes = 512

// waiter is a call that has no reply yet. With id 0 it is the node's own, and gets none.
type waiter struct {
	id       uint64
	deadline time.Duration
	bytes    int
}

func allWaiters(waiter) bool { return true }

// admission admits calls while there is room, and gathers their replies.
type admission struct {
	freeBytes int
	replies   []Reply
}

// admit returns the waiter to reply to, also with an error.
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
