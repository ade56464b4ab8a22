package replica

import "github.com/kvnode/kvnode/clock"

// Repair (anti-entropy) brings a receiver up to date with a sender. One session is called a
// transfer. The receiver drives it with a sequence of questions, and both sides keep serving in
// between:
//
//	receiver                  sender
//	Begin                     Plan    (given the receiver's clock)
//	Ask     -- Question -->   Answer
//	Take    <-- Answer ---            (repeated until Take reports done)
//
// Each object is sent with the clock that fills its context, read at the same time, and with all of
// its key's dots in the log. A transfer can therefore break off at any point and leave a correct
// state.
//
// StageLog sends the keys of the logged mutations that the receiver lacks. If the sender's dot log
// has all the missing mutations, that is all. Otherwise the transfer is full, and three steps
// follow. C0 is the sender's clock at the start.
//
//   - StageWalk visits all keys and sends those that have a version the receiver lacks, or a
//     context that is ahead of the clock.
//   - StageCompare finds the versions that the receiver still has but the sender has removed, by
//     mutations that are no longer logged. The sender reports fingerprint sums for spans of key
//     hashes. If a sum differs by exactly the fingerprint of one of the receiver's keys, the sender
//     probably lacks that key; otherwise the subspans are compared, down to a few keys. The
//     receiver lists its versions of those keys, and the sender flags the ones that it has seen but
//     no longer has.
//   - Finally the receiver removes the flagged versions and joins C0 into its clock.
//
// Why a span with equal sums needs no more work: let H be the mutations of a key that the receiver
// knows, G0 those that the sender knew at C0, and G those that it knew when it reported the sum.
// Equal versions mean max(H) = max(G), and this is also max(H ∪ G): a version that neither side has
// superseded remains, and every other one is superseded on a side that knows it. So the receiver
// may keep its object and adopt C0, provided that it also gets what G has beyond G0. Those
// mutations may have removed something in G0, or closed a gap in C0 and so let the sender strip
// contexts that the receiver would otherwise need. Two rules follow:
//
//   - The sender compares only while its log has every mutation beyond C0 that the receiver lacks,
//     and fails with ErrStale otherwise. The receiver does not finish until it has all of them up
//     to the last sum (Answer.Owes). It does not wait for later ones, which may never stop coming.
//   - The receiver remembers the versions of keys that change during the comparison, so that a
//     version in C0 that a delayed message delivers is removed at the end.
//
// For the same reason a version beyond C0 can be removed: whatever the sender knows about it by
// then reaches the receiver before the end.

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
