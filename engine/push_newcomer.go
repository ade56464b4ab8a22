package engine

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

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
