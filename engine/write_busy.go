package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/internal/typing"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/yjsfield"
	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Busy documents.
//
// While 30 people type in one document, each write has read more recently than its siblings. So its plan begins with it,
// and applies all the others again. No cache helps, since none of these calls has been made before. The node therefore
// settles such a key before a write would leave several siblings. The plan then applies only that write to the settlement.
//
// A settlement is an ordinary write, so nodes of all releases plan alike. But it takes the place of the siblings, and a
// device finds out that its edit has lost by looking for it among those. So the node settles early only under these conditions:
//
//   - The key is busy (package busykeys), and has prose or a field of Yjs.
//   - The siblings that the write leaves differ only in typing, which no merge discards (package typing). A delete, an undo or
//     the change of a field stays a sibling until somebody writes who has read it.
//   - The key shows no overlap.
//   - The write is not a repetition, and has passed the schema. A delete that has not seen the settlement has then not seen
//     that write either. The write's trial follows the settlement, and may still refuse it.
//
// An edit that arrives after a settlement is merged with that, and reads report their overlaps as usual. Of two devices that
// have typed at one place, only the later one may then find its value among the siblings.
//
// The writes to a busy document take turns at each node. Otherwise each would outdate the trials of all others.

// crowdedSiblings is the threshold for a busy document: it is settled before a write that would leave this many siblings.
const crowdedSiblings = 2

var errCrowded = errors.New("the busy key must first be settled")

// busyDocuments is what the writers of a table's busy documents share. It is safe for concurrent use.
type busyDocuments struct {
	turns turns.ByName               // by key
	rules memo[string, typing.Rules] // by the handler's configuration
}

// ForceEarlySettlements makes every document busy, and takes every difference for typing. It is for the simulation, whose
// documents have no prose. onSettlement is called before each early settlement.
func (c *Config) ForceEarlySettlements(onSettlement func()) {
	c.onForcedSettlement = onSettlement
}

// isEditOfDocument reports whether writes are a client's edit of one document, which may leave siblings.
func isEditOfDocument(t *table, ws []replica.Write) bool {
	w := &ws[0]
	isEdit := w.Context != nil && w.If == nil && w.Fork == nil && !w.Settles
	return isEdit && t.schema != nil && t.options.Deletes == kv.VisibleDeletes
}

// noteSiblings counts the siblings that an edit of a document has met.
func (e *Engine) noteSiblings(t *table, key string, siblings int) {
	if siblings >= crowdedSiblings {
		e.busyKeys.NoteWrite(tokenBinding(t, key), siblings, e.shared.time().UnixMilli())
	}
}

// isBusyDocument reports whether the key of a write may be settled early.
func (e *Engine) isBusyDocument(t *table, w *replica.Write) bool {
	switch {
	case e.shared.cfg.onForcedSettlement != nil:
		return t.writesStamps()
	case !e.busyKeys.IsBusy(tokenBinding(t, w.Key), e.shared.time().UnixMilli()), !t.writesStamps():
		return false
	}
	handler, _ := e.shared.store.handler(t)
	return e.shared.typingRules(t).HasProse || handler.Plugin == kinds.DocumentHandler && yjsfield.IsIn(w.Value)
}

func (sh *sharedState) typingRules(t *table) typing.Rules {
	handler, _ := sh.store.handler(t)
	return t.busy.rules.of(handler.Config, func() typing.Rules { return typing.Parse(handler.Config) })
}

// attemptAtBusyDocument is attemptWithTrial for a busy document. tr may be nil.
func (e *Engine) attemptAtBusyDocument(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard, tr *trial) ([]replica.Written, error) {
	t, w := r.table, &ws[0]
	// The user's turn comes first, or one who is kept waiting for it would delay all other writers of the key.
	endTurnOfUser, err := e.shared.checkerOf(ctx, t).takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurnOfUser()
	endTurnOfKey, err := t.busy.turns.Take(ctx, w.Key)
	if err != nil {
		return nil, err
	}
	defer endTurnOfKey()

	maySettle := true
	guardOfBusy := func() error {
		if err := guard(); err != nil {
			return err
		}
		if err := e.shared.checkErasedLocked(t, t.partition(w.Key), w); err != nil {
			return err
		}
		if maySettle && e.shared.needsEarlySettlementLocked(&r, w) {
			return errCrowded
		}
		if tr == nil {
			return nil
		}
		return tr.checkLocked(*w)
	}
	for {
		done, err := e.attempt(ctx, r, ws, guardOfBusy, nil)
		switch {
		case errors.Is(err, errCrowded):
			maySettle = false
			e.settleEarly(ctx, &r, w)
		case errors.Is(err, errNeedsTrial):
			tr.run(ctx, w)
		default:
			return done, err
		}
	}
}

// needsEarlySettlementLocked is false for a write that is a repetition, or that the replica would not apply now.
func (sh *sharedState) needsEarlySettlementLocked(r *writeRequest, w *replica.Write) bool {
	if r.crowdLeftBy(w, r.table.partition(w.Key).rep.Get(w.Key)) == nil {
		return false
	}
	_, leavesConflict := sh.previewLocked(r.table, *w)
	return leavesConflict
}

// settleEarly does not wait for missing records, since other writers wait for their turns.
func (e *Engine) settleEarly(ctx context.Context, r *writeRequest, next *replica.Write) {
	var shown kv.Entry
	read := e.readMerged(ctx, &shown, r.table, next.Key, false)
	isMergedCleanly := shown.State == kv.Resolved && shown.Exists() && shown.NumOverlaps == 0
	crowd := r.crowdLeftBy(next, read.versions) // a version may have arrived from another node
	if !isMergedCleanly || crowd == nil {
		return
	}
	if onForced := e.shared.cfg.onForcedSettlement; onForced != nil {
		onForced()
	} else if !e.shared.differOnlyInTyping(r.table, crowd) {
		return
	}
	e.noteSiblings(r.table, next.Key, len(read.versions))
	e.settleRead(ctx, r.table, next, read, &shown)
}

// differOnlyInTyping also finds a change that has no stamps, such as that of an element of an array that is merged by position.
func (sh *sharedState) differOnlyInTyping(t *table, values [][]byte) bool {
	rules := sh.typingRules(t)
	return !slices.ContainsFunc(values[1:], func(value []byte) bool { return !rules.IsOnlyDifference(values[0], value) })
}

// crowdLeftBy returns the values of the versions that a write would leave. It returns nil if they are few, or if the write or
// one of them may have replaced a field.
func (r *writeRequest) crowdLeftBy(w *replica.Write, versions []replica.Version) (values [][]byte) {
	edit := w.Edit
	replacesNoField := edit != nil && edit.Listed != nil && !slices.ContainsFunc(edit.Listed.Changes, isReplacement)
	if w.Delete || !replacesNoField || edit.Mark != merge.NoRole || r.shortensExpiry(w, versions) {
		return nil
	}
	parents := parentsOfWrite(w)
	for _, v := range versions {
		if slices.Contains(parents, v.Dot) {
			continue
		}
		if mayHaveReplacedField(v) {
			return nil
		}
		values = append(values, v.Value)
	}
	if len(values) < crowdedSiblings {
		return nil
	}
	return values
}

func isReplacement(c fieldstamp.Change) bool { return c.Kind == fieldstamp.Changed }

// shortensExpiry reports whether a write expires before the key does. A settlement would keep the later time, even if only
// a version that the write replaces has it.
func (r *writeRequest) shortensExpiry(w *replica.Write, versions []replica.Version) bool {
	if r.keepsExpiry || w.Ends.IsNever() {
		return false
	}
	end := replica.ExpiryOf(versions)
	return end.IsNever() || w.Ends.UnixMilli() < end.UnixMilli()
}

// mayHaveReplacedField is false for an ordinary edit that has stamps, if it has inherited all those of replacements. They
// are then older than itself.
func mayHaveReplacedField(v replica.Version) bool {
	stamps := v.Notes().Stamps()
	if v.Deleted || stamps == "" || v.Notes().Mark() != merge.NoRole {
		return true
	}
	return slices.ContainsFunc(stamps.Stamps(), func(s fieldstamp.Stamp) bool { return isReplacement(s.Change) && s.Time >= v.Time() })
}
