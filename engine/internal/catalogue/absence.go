package catalogue

import "github.com/kvnode/kvnode/clock"

// The keys of these records end with a member's name. Levels before 13 ignore them.
const (
	// KeyDisposable begins the key of a Disposable record.
	KeyDisposable = "x/"
	// KeyAbsence begins the key of an Absence record.
	KeyAbsence = "y/"
	// KeyForgotten begins the key of a Forgotten record. Level 13 ignores it too.
	KeyForgotten = "v/"
)

// Disposable records that an incarnation of a member is not expected back once it is gone.
type Disposable struct {
	_     struct{} `cbor:",toarray"`
	Actor clock.Actor
}

// Absence records when an incarnation of a member was last heard, for the nodes that start later. The
// member deletes it when it returns.
type Absence struct {
	_         struct{} `cbor:",toarray"`
	Actor     clock.Actor
	LastHeard uint64 // Unix milliseconds
}

// Forgotten records that three-way tables keep their history for a forgotten member, in case it returns.
type Forgotten struct {
	_     struct{} `cbor:",toarray"`
	Actor clock.Actor
	Time  uint64 // Unix milliseconds
}

// IsDisposable reports whether a known member has said that it is not expected back.
func (f *Facts) IsDisposable(m Member) bool {
	d, ok := f.Disposables[m.Name]
	return ok && d.Actor == m.Actor
}

// HasDataDirectory reports whether a known member has a data directory. Unlike for HasDisc, its disk need
// not work at present.
func (f *Facts) HasDataDirectory(m Member) bool {
	_, ok := f.Discs[m.Name]
	return ok
}

// LastHeard returns when a known member was last heard, in Unix milliseconds, or 0 if that is not recorded.
func (f *Facts) LastHeard(m Member) uint64 {
	if a := f.Absences[m.Name]; a.Actor == m.Actor {
		return a.LastHeard
	}
	return 0
}

func laterAbsence(winner, other Absence) bool { return winner.LastHeard > other.LastHeard }
