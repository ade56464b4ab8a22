package engine

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// origin is what a set of siblings descends from.
type origin struct {
	base  *replica.Ancestor // the version that all of them overwrote, or nil
	isNew bool              // the key was created concurrently, so there is no base
}

// originOf finds the origin of siblings.
func originOf(siblings []replica.Version) origin {
	base, isSure := replica.Origin(siblings)
	return origin{base: base, isNew: base == nil && isSure}
}

// given returns the base that handlers get, or nil if there is none or its value is missing.
func (o origin) given() *replica.Version {
	if o.base == nil || o.base.Lacks {
		return nil
	}
	return &o.base.Version
}

// public returns the base in its API form, and whether the key is new. The base is nil if there is
// none or its value is missing.
func (o origin) public() (base *kv.Version, isNew bool) {
	if o.given() == nil {
		return nil, o.isNew
	}
	v := anonymousVersion(*o.given())
	return &v, false
}

// withOrigin returns entry with its Base and New fields set.
func withOrigin(entry kv.Conflict, o origin) kv.Conflict {
	entry.Base, entry.New = o.public()
	return entry
}

// runHandler calls a handler on versions that have the given base, or that were created
// concurrently if isNew is set.
func runHandler(ctx context.Context, loaded LoadedHandler, key string, versions []replica.Version, base *replica.Version, isNew bool) (Verdict, error) {
	if d, ok := loaded.(NewKeyHandler); ok && isNew {
		return d.JudgeNew(ctx, key, versions) //nolint:wrapcheck // the caller does
	}
	return loaded.Judge(ctx, key, versions, base) //nolint:wrapcheck // the caller does
}

// reviewAll invalidates all conflicts after the cluster's level has changed, since they
// may now resolve differently; see planRules.
func (c *conflictManager) reviewAll() {
	c.rescan = true
	for _, t := range c.shared.store.sortedTables() {
		c.shared.store.invalidateViews(t)
	}
}

// A version is sent with the dots of the versions that it overwrote, but usually without their
// values, which the receivers already have. A node that lacks the value of a conflict's base, or
// has pruned a version's ancestry, fetches it from its peers, and shows the siblings meanwhile. The
// conflict is resolved without a base only if no connected member has it.

const (
	// baseRounds is how often the peers are asked for a missing base. A round ends with the first answer,
	// or after handlerRetry.
	baseRounds = 3
	// healTimeout is how long the search then waits for a member that only a peer reaches. The links of a
	// network split do not all heal at once, and that member may be the one that has the base.
	healTimeout = 10 * time.Second
)

// baseFetch is the search for one missing base.
type baseFetch struct {
	siblings string
	rounds   int
	began    time.Time
}

// fetchBase asks the peers for a conflict's missing base, and reports whether the conflict must
// wait for it.
func (c *conflictManager) fetchBase(job Job) bool {
	if !job.awaitsBase() && !job.awaitsHistory() {
		if c.bases[job.id()] != nil && job.planned != nil {
			job.t.log.Rejudge(job.key) // the records may have come without a new version
		}
		delete(c.bases, job.id())
		return false
	}
	q := c.bases[job.id()]
	if q == nil || q.siblings != job.siblings {
		q = &baseFetch{siblings: job.siblings, began: c.now}
		c.bases[job.id()] = q
	}
	if q.rounds == baseRounds && c.now.Sub(q.began) < healTimeout && c.mayLearnMore(job) {
		c.deferJob(job)
		return true
	}
	if q.rounds == baseRounds || len(c.members.sorted) == 0 || !job.t.isReplicated() {
		job.t.views.waive(job.key, job.siblings)
		job.t.log.Rejudge(job.key)
		delete(c.bases, job.id())
		return false
	}
	q.rounds++
	switch {
	case job.planned == nil:
		c.members.broadcast(c.shared.codec.frame(frameAskObjects, askObjectsFrame{ID: job.t.partition(job.key).id, Keys: [][]byte{[]byte(job.key)}}))
	case q.rounds > 1: // a whole history can be large, and the missing record is usually on its way
		c.askWholeHistory(job.t, job.key)
	}
	c.deferJob(job)
	return true
}

// retryWaivedBases resumes the search for bases that no member had, since a new peer may have them.
func (c *conflictManager) retryWaivedBases() {
	for _, q := range c.bases {
		q.rounds = 0
	}
	for _, t := range c.shared.store.sortedTables() {
		t.views.clearWaivers()
	}
}

// forgetBases drops the searches for conflicts that are no longer queued.
func (c *conflictManager) forgetBases() {
	maps.DeleteFunc(c.bases, func(id tableKey, _ *baseFetch) bool { _, queued := c.queued[id]; return !queued })
}

// onAskObjects sends the requested objects with their complete ancestry.
func (c *conflictManager) onAskObjects(from clock.Actor, f askObjectsFrame) error {
	p := c.shared.store.find(f.ID)
	if p == nil || len(f.Keys) == 0 || c.audit.withholds(p) {
		return nil
	}
	keys := make([]string, len(f.Keys))
	for i, key := range f.Keys {
		keys[i] = string(key)
	}
	var delta replica.Delta
	p.view(func(r *replica.Replica) { delta = r.Pack(keys, chunkBytes) })
	reply := objectsFrame{ID: f.ID, Retirements: c.retirement.digest, Delta: delta.WithPatches().AppendBinary(nil)}
	c.send(from, LaneBulk, c.shared.codec.frame(frameObjects, reply))
	return nil
}

// onObjects merges requested objects, and retries the conflicts that were waiting for a base.
func (c *conflictManager) onObjects(from clock.Actor, f objectsFrame) error {
	_, err := c.applyObjects(from, f, fromRequest)
	return err
}

// applyObjects merges objects that this node has asked for, and returns the sources of patches that it lacks.
func (c *conflictManager) applyObjects(from clock.Actor, f objectsFrame, source groupSource) (missingSources []clock.Dot, _ error) {
	if !c.retirement.knowsRetirementsOf(from, f.Retirements) {
		return nil, nil
	}
	applied, err := c.outgoing.applyFitting(mutationGroup{ID: f.ID, Delta: f.Delta}, source)
	if err != nil {
		return nil, err
	}
	t, err := c.shared.store.table(f.ID.Table)
	if err != nil {
		return nil, nil //nolint:nilerr // it was dropped meanwhile
	}
	for _, id := range c.deferred {
		if _, asked := c.bases[id]; asked && id.table == t.name {
			c.enqueue(id)
			t.log.Rejudge(id.key)
		}
	}
	return applied.missingSources, nil
}

// mayLearnMore reports whether a conflict may yet get its base, although all peers have been asked.
func (c *conflictManager) mayLearnMore(job Job) bool {
	// A member of another cluster has sent its versions, but not yet the record of the meeting that a fallback plan needs.
	awaitsCatalogue := slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return !c.retirement.hasSameCatalogue(p) })
	return job.planned != nil && awaitsCatalogue || c.members.reachesLessThanPeer()
}
