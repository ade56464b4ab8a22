package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Writes that are delivered without a majority.
//
// At the level all, a node that is cut off delivers a device's write by itself, and may then lose its disk. So its answer
// says that no majority has the write, and the device keeps it (package push). The device then asks about the write until
// a majority has it, or the members have finalized its actor without it.
//
// Only in the second case does it send the write again. It could not do so while the first attempt may still arrive, because
// runs and receipts recognize the repetition of only a device's last write of a key.
//
// Meanwhile the device may have made later writes of the key, whose receipts would refuse a lower number. So the writes
// that it sends again are a sequence of their own, with the IDs of the first attempts. They must reach a quorum.

var errFollowsLost = fmt.Errorf("%w: the cluster may have lost an earlier write of the key, which the device has to send again first", kv.ErrNotReady)

// mustKeep reports whether a device has to keep a write that has reached its level.
func (tr *ackTracker) mustKeep(w *waiter) bool {
	inCluster := *w
	inCluster.isPerSite = false
	return tr.shared.store.understands(level17) && !tr.hasQuorum(&inCluster)
}

// CheckDelivered says what has become of a write that a device keeps. The verdict Present is valid only without an error.
// ErrNotAcknowledged means that no majority is known to have the write.
func (e *Engine) CheckDelivered(ctx context.Context, entry *lost.Entry) (lost.Verdict, error) {
	sh, key := e.shared, string(entry.Key)
	t, err := e.readable(ctx, entry.Table)
	if err != nil && !errors.Is(err, kv.ErrNoTable) {
		return lost.Undecided, err
	}
	var d clock.Dot
	if err == nil && sh.store.isTableID(t, entry.TableID) {
		d = sh.dotOfAnswer(t, key, entry.Context)
	}
	switch {
	case d.IsZero() && sh.published.Load().hasAbsentMembers():
		return lost.Undecided, nil // an absent member may have created the table
	case d.IsZero(), sh.isErasedOrExpired(t, entry):
		return lost.Gone, nil
	case t.isIncomplete():
		return lost.Undecided, nil
	}
	if verdict := sh.verdictOfKept(t, key, d); verdict != lost.Present {
		return verdict, nil
	}
	// The waiter has no time to wait, but it counts this node only once the write is on its disk.
	w := newWaiter(t, []replica.Write{{Key: key}}, []replica.Written{{Dot: d}}, kv.AckQuorum, 0)
	w.table, w.isPerSite, w.lazySync = nil, false, false
	_, err = e.awaitWaiter(ctx, w)
	return lost.Present, err
}

// verdictOfKept returns Present if this node has a write, whether or not a majority does.
func (sh *sharedState) verdictOfKept(t *table, key string, d clock.Dot) lost.Verdict {
	_, hasRetirement := sh.store.retirement(d.Actor)
	switch state := sh.parentStateOf(t, key, d); {
	case sh.wasFinalizedWithout(t, key, d):
		return lost.Lost
	case state == parentUnknown, sh.store.isRetired(d.Actor) && !hasRetirement:
		// The device has been away for so long that even the record of the writer's retirement is gone.
		return lost.Replaced
	case state == parentAwaited:
		return lost.Undecided
	}
	return lost.Present
}

// lacksKept reports whether this node lacks the kept write that was answered with a context.
func (sh *sharedState) lacksKept(t *table, key, context string) bool {
	d := sh.dotOfAnswer(t, key, context)
	return !d.IsZero() && sh.verdictOfKept(t, key, d) != lost.Present
}

// checkDelivered is CheckLost for a write that a device keeps.
func (e *Engine) checkDelivered(ctx context.Context, entry *lost.Entry) (lost.Answer, error) {
	verdict, err := e.CheckDelivered(ctx, entry)
	if errors.Is(err, kv.ErrNotAcknowledged) {
		return lost.Answer{Verdict: lost.Undecided}, nil
	}
	return lost.Answer{Verdict: verdict}, err
}

// dotOfAnswer returns the write that the context of a push's answer names, or the zero Dot if that is not valid in the table.
func (sh *sharedState) dotOfAnswer(t *table, key, context string) clock.Dot {
	seen, err := sh.readEdited(t, key, context)
	if err != nil || len(seen.Edit.Parents) != 1 {
		return clock.Dot{}
	}
	return seen.Edit.Parents[0]
}

// checkFollowsKept postpones a write while an earlier one of its key is lost. A device creates a stock of 100 and sells one.
// If the sale came first, the absent key would get its whole value, and the creation would then add another 100.
func (sh *sharedState) checkFollowsKept(t *table, key string, checks push.Checks) error {
	if checks.After == "" {
		return nil
	}
	d := sh.dotOfAnswer(t, key, checks.After)
	if d.IsZero() {
		return nil
	}
	if verdict := sh.verdictOfKept(t, key, d); verdict == lost.Lost || verdict == lost.Replaced {
		return errFollowsLost
	}
	return nil
}

// prepareResent moves a write that is sent again into the sequence of such writes, and returns its guard.
func (t *table) prepareResent(w *replica.Write, checks push.Checks, guard func() (receipt.Receipt, error)) func() (receipt.Receipt, error) {
	first := *w.Receipt
	w.Receipt.Sender = receipt.Resender(first.Sender)
	return func() (receipt.Receipt, error) {
		if other, err := t.findOtherAttemptLocked(w.Key, &first, checks); err != nil {
			return other, err
		}
		return guard()
	}
}

// findOtherAttemptLocked checks a write that is sent again. first is the receipt of its first attempts, of which
// one may have survived at another node. With errDelivered it returns that one's receipt.
func (t *table) findOtherAttemptLocked(key string, first *receipt.Receipt, checks push.Checks) (receipt.Receipt, error) {
	receipts := t.partition(key).rep.Receipts()
	found, isFound := receipts.Find(key, first)
	isBelowWatermark := func(p *partition) bool { return first.Number < p.rep.Receipts().Mark(first.Sender) }
	switch {
	case isFound && found.ID == first.ID:
		return found, errDelivered
	case isFound, slices.ContainsFunc(t.parts[:], isBelowWatermark):
		return found, errDiverged
	case checks.IsRepeated && receipts.MayBeCompacted(key, first):
		return found, errDiverged
	}
	return found, nil
}
