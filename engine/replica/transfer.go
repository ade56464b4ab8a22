package replica

import "github.com/kvnode/kvnode/clock"

// Stage is the phase that a transfer is in.
type Stage byte

// The stages of a transfer, in order. An incremental transfer goes straight from StageLog to
// StageDone.
const (
	// StageLog sends the keys of the logged mutations that the receiver lacks.
	StageLog Stage = iota
	// StageWalk visits all keys in hash order and sends those with a version that the receiver has
	// not seen.
	StageWalk
	// StageCompare compares sums of spans to find versions that the receiver has and the sender has
	// removed.
	StageCompare
	// StageDone means that there is nothing more to ask.
	StageDone
)

// Question is the receiver's request for the next step of a transfer.
type Question struct {
	Stage Stage
	// Dot is the cursor of StageLog: the first mutation not yet visited, or the zero Dot at the
	// start.
	Dot clock.Dot
	// Place is the cursor of StageWalk: a key hash.
	Place uint64
	// Beyond is used in StageCompare. It holds the mutations that the receiver has and Plan.Clock
	// lacks.
	Beyond clock.Clock

	spans []span     // spans whose subspan sums are requested
	held  []heldDots // versions that the sender may have removed
}

// heldDots lists the receiver's versions of a key, sorted.
type heldDots struct {
	key  string
	dots []clock.Dot
}

// Answer is the sender's response to a Question. The receiver applies it with [Replica.Take].
type Answer struct {
	// Delta holds the objects.
	Delta Delta
	// Stage, Dot and Place are the cursor for the next question.
	Stage Stage
	Dot   clock.Dot
	Place uint64
	// Clock is Plan.Clock. It is sent once, on entering StageCompare.
	Clock *clock.Clock

	// Sums holds the subspan sums for the question's spans, in order. Together with Clock it holds
	// the sum of all keys, or nothing.
	Sums []uint64
	// Gone has one flag for each version listed in the question, which is set if the sender has
	// removed it.
	Gone []bool
	// Owes is set if Sums or Gone reflect mutations that the receiver has yet to fetch.
	Owes bool

	out  *packer
	seen map[string]struct{} // logged keys that this answer has already handled
}
