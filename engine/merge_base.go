package engine

import (
	"maps"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// A version travels with the names of those that it has overwritten, but mostly without their values, which the receivers have. A node that lacks the
// value of a conflict's base all the same, or has forgotten the past of a version, asks the other members for it, and shows siblings meanwhile. Only when no
// connected member has it the conflict is judged without.

// baseRounds is how often the connected members are asked for a base that none has sent, handlerRetry apart.
const baseRounds = 3

// localPruneRounds is how often a tick takes the lock of a partition of a local table to forget pasts, each time of some thousand keys.
const localPruneRounds = 8

// baseFetch is the search for a base that is not here.
type baseFetch struct {
	siblings string
	rounds   int
}

// cacheKey names what is judged, in the cache of views: what was judged without its base is judged again once that is known.
func (j Job) cacheKey() string {
	switch {
	case j.isNew:
		return j.siblings + " new"
	case j.given() == nil:
		return j.siblings + " without base"
	}
	return j.siblings
}

func (j Job) cached() (view, bool) { return j.t.views.get(j.key, j.cacheKey(), j.record) }

func (j Job) cache(v view) { j.t.views.put(j.key, j.cacheKey(), j.record, v) }

// awaitsBase says whether the base is not here, and may be somewhere else.
func (j Job) awaitsBase() bool {
	return j.base != nil && j.base.Lacks && !j.t.views.isWaived(j.key, j.siblings)
}

// fetchBase asks the connected members for the base of a conflict that is not here, and reports whether the conflict must wait for it.
func (c *conflictManager) fetchBase(job Job) bool {
	if !job.awaitsBase() {
		delete(c.bases, job.id())
		return false
	}
	q := c.bases[job.id()]
	if q == nil || q.siblings != job.siblings {
		q = &baseFetch{siblings: job.siblings}
		c.bases[job.id()] = q
	}
	if q.rounds == baseRounds || len(c.members.sorted) == 0 || job.t.options.Local {
		job.t.views.waive(job.key, job.siblings)
		job.t.log.Rejudge(job.key)
		delete(c.bases, job.id())
		return false
	}
	q.rounds++
	c.members.broadcast(c.codec.frame(frameAskObjects, askObjectsFrame{ID: job.t.partition(job.key).id, Keys: [][]byte{[]byte(job.key)}}))
	c.deferred = append(c.deferred, job.id())
	c.retryAt = c.now.Add(handlerRetry)
	return true
}

// retryWaivedBases asks for bases again that no member had: who has come since may have them.
func (c *conflictManager) retryWaivedBases() {
	for _, t := range c.store.sortedTables() {
		t.views.clearWaivers()
	}
}

// forgetBases forgets the searches for bases of conflicts that are over.
func (c *conflictManager) forgetBases() {
	maps.DeleteFunc(c.bases, func(id tableKey, _ *baseFetch) bool { _, queued := c.queued[id]; return !queued })
}

// onAskObjects sends objects with all that is known of what their versions have overwritten.
func (c *conflictManager) onAskObjects(from clock.Actor, f askObjectsFrame) error {
	p := c.store.find(f.ID)
	if p == nil || len(f.Keys) == 0 || c.audit.withholds(p) {
		return nil
	}
	keys := make([]string, len(f.Keys))
	for i, key := range f.Keys {
		keys[i] = string(key)
	}
	var delta replica.Delta
	p.view(func(r *replica.Replica) { delta = r.Pack(keys, chunkBytes) })
	c.send(from, LaneBulk, c.codec.frame(frameObjects, objectsFrame{ID: f.ID, Retirements: c.retirement.digest, Delta: delta.AppendBinary(nil)}))
	return nil
}

// onObjects takes objects that were asked for.
func (c *conflictManager) onObjects(from clock.Actor, f objectsFrame) error {
	if !c.retirement.knowsRetirementsOf(from, f.Retirements) {
		return nil
	}
	if err := c.outgoing.applyGroup(mutationGroup{ID: f.ID, Delta: f.Delta}); err != nil {
		return err
	}
	c.noteAnswer(from, f)
	t, err := c.store.table(f.ID.Table)
	if err != nil {
		return nil //nolint:nilerr // it was dropped meanwhile
	}
	for _, id := range c.deferred {
		if _, asked := c.bases[id]; asked && id.table == t.name {
			c.enqueue(id)
			t.log.Rejudge(id.key)
		}
	}
	return nil
}

// planLocalPruning looks which partitions of local tables have pasts: in a table that is not replicated they are of use for some seconds, to writes with an
// old context.
func (c *Core) planLocalPruning() {
	if len(c.localsToPrune) > 0 {
		return
	}
	for _, t := range c.store.sortedTables() {
		if !t.options.Local {
			continue
		}
		for _, p := range t.parts {
			if p.numAncestries() > 0 {
				c.localsToPrune = append(c.localsToPrune, p)
			}
		}
	}
}

// pruneLocals forgets some of these pasts.
func (c *Core) pruneLocals() {
	for range localPruneRounds {
		if len(c.localsToPrune) == 0 {
			return
		}
		if !c.localsToPrune[0].pruneAncestries() {
			c.localsToPrune = c.localsToPrune[1:]
		}
	}
}
