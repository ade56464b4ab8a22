package engine

import (
	"bytes"
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
)

var (
	errTargetExists = errors.New("somebody else has created the new key of this move, perhaps by the same move: discard the write")
	errErasedSource = reword.As("the key from which this value was moved has been erased: discard the write", errErasedBase)
	errMayBeInLost  = reword.As("an earlier attempt may have been undone by a restore, and then recovered from another device: "+
		"look at the key, and retry or discard the write", errDiverged)
)

// runChecks returns why a write must be refused, unless it has a receipt.
func (e *Engine) runChecks(ctx context.Context, t *table, w *push.Write, checks push.Checks) error {
	sh := e.shared
	for _, source := range checks.Sources {
		if sh.claimedCreation(t, source.Key, source.Created) < sh.erased(t, source.Key).Latest {
			return errErasedSource
		}
	}
	if !checks.IsRepeated && !checks.IsResent {
		return nil
	}
	if at := sh.restoreTime(recoveryEvent(t)); at == 0 || w.EditTime.UnixMilli() > at {
		return nil
	}
	// A write has made 11 of 10, and its answer was lost. A restore has dropped its receipt, and another device has
	// recovered the 11. Applying the write again would make 12.
	if shown := e.readNow(ctx, t, w.Key); shown.Exists() && !bytes.Equal(shown.Value, w.Base) {
		return errMayBeInLost
	}
	return nil
}

// checkTargetLocked refuses a move onto a key that exists. If two people made the same move, a merge would double its sums.
func (sh *sharedState) checkTargetLocked(t *table, w *push.Write, checks push.Checks) error {
	isMove := w.IsNew && len(checks.Sources) > 0
	if isMove && !replica.IsAbsent(sh.unexpired(t, t.partition(w.Key).rep.Get(w.Key))) {
		return errTargetExists
	}
	return nil
}
