package queue_test

import (
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// expiring returns a put of tea that is made after some hours, and expires an hour later.
func expiring(value string, hours time.Duration) queue.Edit {
	e := edit("tea", value)
	e.ReadTime, e.Expires = epoch().Add(hours*time.Hour), epoch().Add((hours+1)*time.Hour)
	return e
}

func TestExpiryTimeDoesNotMove(t *testing.T) {
	d, e := newDevice(t), expiring("9", 0)
	d.mustWrite(e)
	d.pass(day)
	d.restart()
	equal(t, "whether it has expired", []bool{d.shown("tea").HasExpired(e.ReadTime), d.shown("tea").HasExpired(e.Expires)}, []bool{false, true})
	request, _ := d.push("tea 10>9 @copy id1 #1 mark1")
	equal(t, "the expiry time", request.Writes[0].Expires, e.Expires)
}

func TestWriteOverAnExpiredOneCreatesTheKey(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(expiring("9", 0))
	late := expiring("1", 1)
	late.Context = d.shown("tea").Context
	wantError(t, d.write(late), kv.ErrStaleContext)
	late.Context = queue.ContextOf(keyOf("tea"), nil, false)
	d.mustWrite(late)
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot1"))
	d.push("tea >1 @dot1 id1 #2 mark2 new", delivered("dot2"))
	d.mustWrite(expiring("3", 3))
	d.push("tea >3 @dot2 id1 #3 mark3 new")
}
