package redis

// The work of a script.
//
// A script is bounded by its work and not by the clock, so that it ends the same way on an idle and a busy
// machine. The interpreter counts its own work (package script), and a Tx that of the script's commands.
// Only what can grow with the data is counted, because the limit on instructions bounds the rest.
//
// A unit is at most a nanosecond on an idle machine: each weight is below the time of the step's fastest
// case. So a script that takes a quarter of a second is within the limit.

import (
	"math/big"
	"math/bits"

	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// MaxScriptWork is the most work of a script in the interpreter, and again in its commands.
const MaxScriptWork = 400_000_000

// BytesPerWork is the number of bytes that one unit of work copies.
const BytesPerWork = 12

// These are the weights of the steps of commands.
const (
	keyWork       = 30  // finding a key in the working set
	visitWork     = 20  // looking at a field or member
	fieldWork     = 150 // writing one
	floatByteWork = 20  // reading or printing a byte of a floating-point number
)

const errCommandWork = limitError("script exceeded the limit of 400 million units of work in its commands: split it")

// spend counts work, and stops a script that exceeds its limit.
func (s *workingSet) spend(work int) {
	if !s.isInScript {
		return
	}
	if s.scriptWork += work; s.scriptWork > MaxScriptWork {
		s.fail(errCommandWork)
	}
}

// lookupWork returns the work of finding n fields of a value, each by a binary search.
func lookupWork(n int, in value.Value) int {
	const stepWork = 8
	return n * stepWork * bits.Len(uint(in.Len())) //nolint:gosec // a length is not negative
}

// parseFloat is value.ParseFloat.
func (s *workingSet) parseFloat(text []byte) *big.Float {
	s.spend(floatByteWork * min(len(text), value.MaxFloatBytes))
	return value.ParseFloat(text)
}

// nameAt is Value.NameAt, which first copies the whole value if it has been changed.
func (s *workingSet) nameAt(it *item, position int) []byte {
	if it.HasUnappliedChanges() {
		s.spend(it.Size() / BytesPerWork)
	}
	s.spend(visitWork)
	return it.NameAt(position)
}
