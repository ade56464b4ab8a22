package engine

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// checkLevel refuses writes that cannot be acknowledged at their level, before anything is applied.
func (sh *sharedState) checkLevel(t *table, ws []replica.Write, level kv.AckLevel) error {
	if err := sh.checkSpace(t, ws, level); err != nil {
		return err
	}
	return sh.reachable(t, level)
}

// reachable fails if the acknowledgement level cannot be met with the connected members. It is
// called before anything is applied.
func (sh *sharedState) reachable(t *table, level kv.AckLevel) error {
	if err := sh.checkHasSecondMember(t, level); err != nil {
		return err
	}
	v := sh.published.Load().withoutLeaving()
	if level == kv.AckRemote || t.isPerSite() {
		return sh.reachableBySite(v, t, level)
	}
	return v.reachable(t, level)
}

// reachable is sharedState.reachable for the members of this view, and any level but kv.AckRemote.
func (v *clusterView) reachable(t *table, level kv.AckLevel) error {
	switch {
	case t.options.Storage == kv.OnDisk:
		return v.reachableOnDisk(t, level)
	case !t.isReplicated():
		return nil
	}
	switch level {
	case kv.AckOne:
		if !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.awaited }) {
			return fmt.Errorf("%w: ack level one needs another node, and none is connected: start one, or use --ack local", kv.ErrNoQuorum)
		}
	case kv.AckQuorum:
		if have, need := v.knownConnected(), quorum(len(v.known)); have < need {
			return v.errTooFew("members", v.known, have)
		}
	case kv.AckLocal, kv.AckAll, kv.AckRemote:
	}
	return nil
}
