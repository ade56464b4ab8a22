package erasure

import "encoding/binary"

// Time is in Unix milliseconds. Zero means none.
type Time int64

// LongAgo is the creation time of a value that stores none. It is before every mark.
const LongAgo Time = 1

// Scope identifies the writers that a mark can rely on; see the package comment. No cluster has the zero Scope.
type Scope uint32

// Mark says when a key or prefix was erased.
type Mark struct {
	Time  Time
	Scope Scope
}

// Provenance says when a version's value was created, and which mark its writer knew. By that, a node can tell the
// key's new value from the erased one even if the version overtakes the mark. The empty Provenance means LongAgo.
//
// It is kept in its encoded form, which ends with a byte that UTF-8 never has, and can therefore follow a text:
//
//	creation time (6 bytes), 0xfe
//	creation time, the mark's time (6 bytes) and scope (4 bytes), 0xff
type Provenance string

const (
	timeBytes             = 6
	shortBytes, longBytes = timeBytes + 1, 2*timeBytes + 4 + 1
	shortEnd, longEnd     = 0xfe, 0xff
)

// NewProvenance encodes a provenance. known is zero if the key has no mark.
func NewProvenance(created Time, known Mark) Provenance {
	if created <= LongAgo {
		return ""
	}
	b := appendTime(make([]byte, 0, longBytes), created)
	if known.Time == 0 {
		return Provenance(append(b, shortEnd))
	}
	return Provenance(append(binary.BigEndian.AppendUint32(appendTime(b, known.Time), uint32(known.Scope)), longEnd))
}

// CutProvenance separates a text from the provenance that may follow it.
func CutProvenance(s string) (text string, _ Provenance) {
	at := len(s)
	switch {
	case at >= shortBytes && s[at-1] == shortEnd:
		at -= shortBytes
	case at >= longBytes && s[at-1] == longEnd:
		at -= longBytes
	}
	return s[:at], Provenance(s[at:])
}

// Created returns the creation time.
func (p Provenance) Created() Time {
	if p == "" {
		return LongAgo
	}
	return Time(bigEndian(p[:timeBytes]))
}

// HasMark reports whether the writer knew a mark of the key.
func (p Provenance) HasMark() bool { return len(p) == longBytes }

// Mark returns the mark that the writer knew, or the zero Mark.
func (p Provenance) Mark() Mark {
	if !p.HasMark() {
		return Mark{}
	}
	return Mark{Time: Time(bigEndian(p[timeBytes : 2*timeBytes])), Scope: Scope(bigEndian(p[2*timeBytes : longBytes-1]))}
}

func appendTime(b []byte, t Time) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(t>>32)), uint32(t))
}

func bigEndian(b Provenance) (n uint64) {
	for i := range len(b) {
		n = n<<8 | uint64(b[i])
	}
	return n
}
