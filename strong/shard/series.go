package shard

import (
	"fmt"
	"iter"
)

// MaxSeries is the largest number of transactions in a series.
const MaxSeries = 256

// AllowsSeries reports whether every member of the group understands Series requests.
func (v *View) AllowsSeries() bool { return v.release >= secondRelease }

// transactions yields, for each transaction of a valid request, the index of its first write and
// its writes.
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

// checkLengths returns an error if the Lengths of a series do not partition its Writes.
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

// commit applies the writes of a certified request. Every transaction of a series takes a version,
// even one that writes nothing, so that a client can compute its own version by counting back from
// the last.
func (s *state) commit(r *Request) {
	for first, writes := range r.transactions() {
		if len(writes) > 0 || r.Verb == Series {
			s.version++
		}
		s.write(writes, first)
	}
}
