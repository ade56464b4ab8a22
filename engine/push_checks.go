package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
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

// A node that joins under a new name serves as soon as it has copied the data, and may be cut off before any
// member has its registration. The others then drop records and receipts without waiting for it. If it applied
// a write that they have applied too, nothing would show that the two are duplicates. So it takes no pushes
// until some member has its registration.

var errNewcomer = fmt.Errorf("%w: this node has just joined, and no member has confirmed that yet: check its connection to them", kv.ErrNotReady)

// isJoiningAsNew reports whether the catalogue lists members, but not this node.
func (sh *sharedState) isJoiningAsNew() bool {
	return sh.store.listedActor(sh.cfg.Name).IsZero() && len(sh.store.otherActors(sh.cfg.Name)) > 0
}

// isNewcomer reports whether there are other members, and none is known to have heard of this node. Safe for
// concurrent use.
func (sh *sharedState) isNewcomer() bool {
	registration, v := sh.firstRegistration.Load(), sh.published.Load()
	if registration == nil || v.isOnlyMember() {
		return false
	}
	var others []clock.Actor
	for _, m := range v.known {
		others = append(others, m.Actor)
	}
	for _, p := range v.peers {
		others = append(others, p.actor)
	}
	var isKnown bool
	sh.store.catalogue.view(func(r *replica.Replica) {
		isKnown = slices.ContainsFunc(others, func(a clock.Actor) bool { return a != sh.cfg.Actor && r.Knows(a, *registration) })
	})
	if isKnown {
		sh.firstRegistration.Store(nil)
	}
	return !isKnown
}
