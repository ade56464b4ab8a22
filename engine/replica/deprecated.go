package replica

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Past is the former name of [Ancestry].
//
// Deprecated: Use Ancestry.
type Past = Ancestry

// Standing is the former name of [VersionTag].
//
// Deprecated: Use VersionTag.
type Standing = VersionTag

// Moment is the former name of [Instant].
//
// Deprecated: Use Instant.
type Moment = Instant

// Again is the former name of [Reissued].
//
// Deprecated: Use Reissued.
type Again = Reissued

// Kept is the former name of [PersistBatch].
//
// Deprecated: Use PersistBatch.
type Kept = PersistBatch

// KeptObject is the former name of [PersistedObject].
//
// Deprecated: Use PersistedObject.
type KeptObject = PersistedObject

// Intake is the former name of [IncomingTransfer].
//
// Deprecated: Use IncomingTransfer.
type Intake = IncomingTransfer

// News is the former name of [KeyChange].
//
// Deprecated: Use KeyChange.
type News = KeyChange

// Seen is the former name of [Precondition].
//
// Deprecated: Use Precondition.
type Seen = Precondition

// StandingOf is the former name of [VersionTagOf].
//
// Deprecated: Use VersionTagOf.
func StandingOf(vs []Version) VersionTag { return VersionTagOf(vs) }

// ParseStanding is the former name of [ParseVersionTag].
//
// Deprecated: Use ParseVersionTag.
func ParseStanding(b []byte) (VersionTag, error) { return ParseVersionTag(b) }

// MomentOf is the former name of [InstantOf].
//
// Deprecated: Use InstantOf.
func MomentOf(unixMilli int64) Instant { return InstantOf(unixMilli) }

// EndOf is the former name of [ExpiryOf].
//
// Deprecated: Use ExpiryOf.
func EndOf(vs []Version) Instant { return ExpiryOf(vs) }

// HasEnded is the former name of [HasExpired].
//
// Deprecated: Use HasExpired.
func HasEnded(vs []Version, now Instant) bool { return HasExpired(vs, now) }

// Living is the former name of [Unexpired].
//
// Deprecated: Use Unexpired.
func Living(vs []Version, now Instant) []Version { return Unexpired(vs, now) }

// LacksParents reports whether a peer's object has an edit of a version that has neither arrived here nor
// comes with it.
//
// Deprecated: The engine does not use it.
func (r *Replica) LacksParents(p Packed, isRetired func(clock.Actor) bool) bool {
	_, _, lacks := merge.FindMissingParent(p.Records, p.Dots, func(d clock.Dot) bool {
		return r.clock.Has(d) || r.IsLost(d) || isRetired(d.Actor)
	})
	return lacks
}
