package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Evict deletes a key if its versions, which may be tombstones, have exactly these dots, and reports
// whether it did. Like expiry, it leaves no tombstone, so a concurrent write survives and meets no
// conflict. The replica retains the key. A three-way replica evicts nothing.
func (r *Replica) Evict(key string, dots []clock.Dot) bool {
	hasDot := func(v Version, d clock.Dot) bool { return v.Dot == d }
	isAsChosen := len(dots) > 0 && slices.EqualFunc(r.Get(key), dots, hasDot) // no write has come in between
	if r.threeWay.isOn || !isAsChosen {
		return false
	}
	r.reap(key, nil)
	return true
}
