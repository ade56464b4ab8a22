package requeststats

import (
	"slices"
	"time"
)

// Pipeline counts requests that arrived together and were answered together, by class of status.
type Pipeline struct{ Succeeded, ClientErrors, ServerErrors uint64 }

// Record counts all requests of a pipeline, each with the time that the whole has taken.
func (r *Route) Record(table string, p Pipeline, took time.Duration) {
	total := p.Succeeded + p.ClientErrors + p.ServerErrors
	if r == nil || total == 0 {
		return
	}
	c := &r.kinds[r.set.kindOf(table)]
	for class, n := range [...]uint64{2: p.Succeeded, 4: p.ClientErrors, 5: p.ServerErrors} {
		if n > 0 {
			c.statuses[class].Add(n)
		}
	}
	bucket, _ := slices.BinarySearch(bounds[:], took)
	c.microseconds.Add(total * uint64((took + time.Microsecond/2).Microseconds()))
	c.buckets[bucket].Add(total)
}
