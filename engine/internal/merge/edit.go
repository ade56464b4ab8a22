package merge

import (
	"errors"

	"github.com/kvnode/kvnode/clock"
)

// Edit says what the client of a write had read, who that client is, and which obstacles the write is to
// ignore. The zero Edit is that of a write without a context, which is a read and a write at this node.
type Edit struct {
	Attempt

	Read    Read
	Parents []clock.Dot
	// Base is the value that was read. If there is one parent and IsMerged is not set, it may be
	// Missing, and is then looked up. It is copied only if IsBaseBorrowed is set.
	Base           Value
	IsBaseBorrowed bool
	// IsBaseFetched says that a borrowed Base comes from a member, and not from the client.
	IsBaseFetched bool
	// MatchesHash says that the context has the hash of that Base. That rules out a mistake, but not a forgery.
	MatchesHash bool
	// IsMerged says that Base is not simply the value of the only parent. The caller finds such a value by
	// MergedID.
	IsMerged bool
	MergedID ID
	// HasExpired is for the caller, and says that the read has found its versions expired.
	HasExpired bool

	// IsRebased says that the node has replaced the client's read with its own, so another attempt may have other parents.
	// IsDelete is set for the delete of a Device.
	IsRebased, IsDelete bool

	Writer Writer
	Waived Obstacles
	// MustMerge refuses the write with ErrUnmergeable if it would leave siblings that cannot be merged.
	MustMerge bool

	// Mark is the write's role: NoRole, Restore or Undo.
	Mark Role
	// PutsBack is for the caller, and says that the value is the one that its client has deleted.
	PutsBack bool
	// ReadHash is for the caller too. It is 0, or the hash that the context of a delete or of a partial read has
	// of the value that was read.
	ReadHash uint64
	// KeepsLast gives the tombstones that the write makes a last value. Last is nil, or that of a key that is absent.
	KeepsLast bool
	Last      []byte
	// LastTime is 0, or the time of the newest version that the delete of Last has read.
	LastTime clock.Timestamp
	// IsReadLost is for the caller, and says that a Device has read a version which a crash or a restore may have lost.
	IsReadLost bool
	// LostRead is zero, or a version that was read and is left out of Parents, with which a forgotten member may return.
	LostRead clock.Dot
	// ReadTime is 0, or the time of the newest version that was read, as the context says.
	ReadTime clock.Timestamp
	// RetryAgeAsSent keeps RetryAge once the node has found that it has no earlier attempt. Another node may.
	RetryAgeAsSent int64
	// LastRead is what the client has seen of the edits of others. Its times also date the base in merges.
	LastRead LastRead
	// ReadCreated is for the caller. It is 0, or the creation time in the context, in Unix milliseconds.
	ReadCreated int64
	// Listed is nil unless the version gets field stamps.
	Listed *Listed
	// Overlaps is nil unless the write is a settlement or is rebased, and keeps some.
	Overlaps *Overlaps

	// lostParents are the lost versions that the client has read. repeatsLostParent says that the
	// write has the value of a lost version that a sibling has read. See lost_parent.go.
	lostParents       []clock.Dot
	repeatsLostParent bool
	// lostValue is set by NoteLostValue.
	lostValue *lostValue
	// followsUndatedDelete is set by AssumeAfterDelete.
	followsUndatedDelete bool
}

// Attempt identifies a write that its client may send more than once.
type Attempt struct {
	ID ID
	// RetryAge is 0, or the milliseconds since the first attempt of a write that is repeated.
	RetryAge int64
	// IsUnmarked is set if the client does not say whether the write is repeated, as a proxy or a job runner
	// does not.
	IsUnmarked bool
}

// Age returns the most milliseconds that have passed since the first attempt of a write that may be repeated.
func (a Attempt) Age() int64 {
	if a.RetryAge > 0 {
		return a.RetryAge
	}
	return RepeatWindow
}

// Read says what the Parents of an edit mean.
type Read uint8

// The kinds of read.
const (
	// NoRead has no parents and no base. The write is an edit of whatever this node shows.
	NoRead Read = iota
	// FullRead comes with a version vector, the context of the write. The write replaces all that this covers.
	FullRead
	// PartialRead has seen only its parents, and the write replaces only those.
	PartialRead
	// ExactRead counts only while the key has exactly the parents as its versions. Otherwise it is NoRead.
	ExactRead
)

// Writer says who has made an edit.
type Writer uint8

// The kinds of writer.
const (
	// Client has made the edit's read itself, if there is one.
	Client Writer = iota
	// BlindClient has given no context, and the node has read on its behalf. Each attempt may therefore have
	// other parents.
	BlindClient
	// ConditionalClient has given one condition, which is true. All its attempts have the same base, even if
	// they replace different tombstones.
	ConditionalClient
	// Saver is a Client whose read may be very old.
	Saver
	// Device has pushed the write. Any attempt may be a repetition, which the caller has not found among the
	// receipts.
	Device
	// Settler is the node itself, which writes a key's result back. The write is a no-op if it replaces
	// nothing, since somebody else has settled the key.
	Settler
)

// Obstacles is a set of the reasons that only delay a write.
type Obstacles uint8

// The obstacles.
const (
	// MissingRead is reported as ErrParentsMissing or ErrBaseMissing.
	MissingRead Obstacles = 1 << iota
	// Unsettled is reported as ErrMustSettle.
	Unsettled
	// Uncollected is reported as ErrMustWait.
	Uncollected

	AllObstacles = MissingRead | Unsettled | Uncollected
)

// Has reports whether the set contains an obstacle.
func (set Obstacles) Has(o Obstacles) bool { return set&o != 0 }

// The reasons why a write cannot be applied as it is. Except for the last, the caller can remove
// the obstacle or waive it, and try again.
var (
	// ErrNeedsResult means that the write replaces siblings without saying what they merge to.
	ErrNeedsResult = errors.New("the key has siblings")
	// ErrParentsMissing means that the client has read a version that has not arrived here, or that a
	// retry has overtaken a record.
	ErrParentsMissing = errors.New("a version that was read has not arrived at this node")
	// ErrBaseMissing means that the value that the client has read is not known here.
	ErrBaseMissing = errors.New("the value that was read is no longer known at this node")
	// ErrMustSettle means that the key's result should first be written back, to keep plans short.
	ErrMustSettle = errors.New("the key must be settled first")
	// ErrMustWait means that the history is growing faster than it is collected.
	ErrMustWait = errors.New("the key's history must be collected first")
	// ErrUnmergeable means that a merge would need a base or a parent of the write that is not known here.
	ErrUnmergeable = errors.New("the write could not be merged with the key's other versions")
	// ErrUndecidable means that the key may contain an earlier attempt at the write, which the ID log lacks.
	ErrUndecidable = errors.New("this node cannot tell whether the first attempt was applied")
	// ErrFull means that the history exceeds its bound even without its values.
	ErrFull = errors.New("the key has more unmerged edits than its history may hold")
)

// isBlind reports whether the attempts at the write may have different parents.
func (e *Edit) isBlind() bool {
	return e.Writer == BlindClient || e.Read == NoRead && e.Writer != ConditionalClient
}

// createsKey reports whether the client has found the key absent.
func (e *Edit) createsKey() bool { return e.Base.Kind == Absent }

// editsOneVersion reports whether the base is the value of the only parent.
func (e *Edit) editsOneVersion() bool { return len(e.Parents) == 1 && !e.IsMerged }
