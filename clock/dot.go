package clock

import (
	"cmp"
	"encoding/hex"
	"strconv"
)

// Dot identifies one mutation within a partition by its actor and that actor's counter. Counters
// start at 1. The zero Dot means none.
type Dot struct {
	Actor   Actor
	Counter uint64
}

// IsZero reports whether d is the zero Dot.
func (d Dot) IsZero() bool {
	return d == Dot{}
}

// Compare orders dots by actor and then by counter.
func (d Dot) Compare(e Dot) int {
	if c := d.Actor.Compare(e.Actor); c != 0 {
		return c
	}
	return cmp.Compare(d.Counter, e.Counter)
}

// String formats the dot for display: "a1b2c3d4:17".
func (d Dot) String() string {
	id := d.Actor.Bytes()
	b := hex.AppendEncode(make([]byte, 0, 32), id[:shortBytes])
	return string(strconv.AppendUint(append(b, ':'), d.Counter, 10))
}
