package merge

import "github.com/kvnode/kvnode/clock"

// PlanAfter returns the plan that a key would have after Commit with the same arguments. It changes only d, which
// cannot be committed afterwards. e may be nil.
func (s *Store) PlanAfter(k *Key, e *Edit, d *Draft, v Version, after []Version) (Plan, error) {
	if d.NeedsTombstone {
		edit := step{edit: v, base: Version{Value: d.record.Base}}
		tombstone := Version{Stamp: v.Stamp - 1, Value: Value{Kind: Absent}}
		plan := Plan{first: tombstone, last: noLast(), steps: []step{edit}}
		if e != nil && e.KeepsLast {
			plan.last = s.lastValue(k, e)
		}
		return plan, nil
	}
	scratch := Store{view: s.view, isCaughtUp: s.isCaughtUp, caughtUpAt: s.caughtUpAt, isUnsynced: s.isUnsynced}
	for _, r := range s.histories[k.Name].all() {
		scratch.add(k.Name, r)
	}
	scratch.addDraft(k, d, v, after)
	changed := *k
	changed.Versions = after
	// Before its first write to the partition, this node's actor is not in the clock, just like a retired one.
	changed.IsRetired = func(a clock.Actor) bool { return a != v.Dot.Actor && k.IsRetired(a) }
	return scratch.Plan(&changed)
}

// UsesSentBase reports whether the write of e counts by the base that its client has sent.
func (d *Draft) UsesSentBase(e *Edit) bool { return e.HasSentBase() && !d.record.BaseIsParent }

// HasSentBase reports whether Base is a value that the client has sent. e may be nil.
func (e *Edit) HasSentBase() bool {
	return e != nil && e.Base.Kind == Present && e.IsBaseBorrowed && !e.IsBaseFetched
}
