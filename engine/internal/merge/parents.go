package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// FindMissingParent looks among a peer's records of a key for a new edit whose parent has not arrived, and does not come
// with them. dots are the further writes that come with them, sorted.
func FindMissingParent(records []Record, dots []clock.Dot, hasArrived func(clock.Dot) bool) (edit, parent clock.Dot, found bool) {
	isSent := func(d clock.Dot) bool {
		_, isListed := slices.BinarySearchFunc(dots, d, clock.Dot.Compare)
		return isListed || hasRecordOf(records, d)
	}
	for i := range records {
		r := &records[i]
		for _, p := range r.Parents {
			if !hasArrived(p) && !isSent(p) && !hasArrived(r.Dot) {
				return r.Dot, p, true
			}
		}
	}
	return clock.Dot{}, clock.Dot{}, false
}

func hasRecordOf(records []Record, d clock.Dot) bool {
	for i := range records { // a record is too large to be copied for slices.ContainsFunc
		if records[i].Dot == d {
			return true
		}
	}
	return false
}
