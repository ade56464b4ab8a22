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

func everybody(waiter) bool { return true }

// desk admits calls while there is room, and gathers their replies.
type desk struct {
	room    int
	replies []Reply
}

// admit returns the waiter to reply to, also with an error.
func (d *desk) admit(call Call, now time.Duration) (w waiter, err error) {
	w = waiter{call.ID, now + min(cmp.Or(call.Timeout, DefaultTimeout), math.MaxInt64-now), callBytes}
	if call.Request != nil {
		w.bytes += call.Request.Size()
		err = call.Request.Validate()
	}
	if d.room -= w.bytes; d.room < 0 && err == nil {
		err = kv.ErrOverloaded
	}
	return w, err
}

func (d *desk) reply(w waiter, r Reply) {
	d.room += w.bytes
	if r.ID = w.id; r.ID != 0 {
		d.replies = append(d.replies, r)
	}
}
