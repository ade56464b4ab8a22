package shard

import (
	"fmt"
	"iter"
)

// MaxSeries bounds the transactions of a series.
const MaxSeries = 256

// AllowsSeries reports whether every member of the group understands a request with the verb Series.
func (v *View) AllowsSeries() bool { return v.release >= secondRelease }

// transactions yields the writes of each transaction of a valid request, and the index of the first one in Writes.
func (r *Request) transactions() iter.Seq2[int, []Write] {
	return func(yield func(int, []Write) bool) {
		if r.Verb != Series {
			yield(0, r.Writes)
			return
		}
		from := 0
		for _, n := range r.Lengths {
			if !yield(from, r.Writes[from:from+n]) {
				return
			}
			from += n
		}
	}
}

// checkLengths refuses a series whose Lengths do not divide its Writes.
func (r *Request) checkLengths() error {
	if r.Verb != Series {
		return nil
	}
	left, fits := len(r.Writes), len(r.Lengths) > 0 && len(r.Lengths) <= MaxSeries
	for _, n := range r.Lengths {
		fits = fits && n >= 0 && n <= left
		left -= n
	}
	if !fits || left != 0 {
		return fmt.Errorf("%w: %d writes are not those of the %d transactions of a series", ErrBadRequest, len(r.Writes), len(r.Lengths))
	}
	return nil
}

// commit applies the writes of a request that has passed certification. Each transaction of a series
// takes a version, also one that writes nothing, so a client can count back from the last to its own.
func (s *state) commit(r *Request) {
	for first, writes := range r.transactions() {
		if len(writes) > 0 || r.Verb == Series {
			s.version++
		}
		s.write(writes, first)
	}
}
