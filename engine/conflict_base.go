package engine

import (
	"context"
	"maps"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// origin is what siblings come from, as far as all members know how to find that.
type origin struct {
	base  *replica.Ancestor // that all of them overwrote, or nil
	isNew bool              // there never was one
}

// originOf finds it. Members of the first release know less of it: with these all judge as they do.
func (s *store) originOf(siblings []replica.Version) origin {
	if !s.understands(releaseTwo) {
		return origin{base: replica.Base(siblings)}
	}
	base, isSure := replica.Origin(siblings)
	return origin{base: base, isNew: base == nil && isSure}
}

// given returns the base as handlers see it.
func (o origin) given() *replica.Version {
	if o.base == nil || o.base.Lacks {
		return nil
	}
	return &o.base.Version
}

// public shows the base, unless its value is not known here, and whether there never was one.
func (o origin) public() (base *Version, isNew bool) {
	if o.given() == nil {
		return nil, o.isNew
	}
	v := publicVersion(*o.given())
	return &v, false
}

// withOrigin returns the entry with what its versions come from.
func withOrigin(entry Conflict, o origin) Conflict {
	entry.Base, entry.New = o.public()
	return entry
}

// runHandler runs a judge on versions that come from a base, or are new on every side.
func runHandler(ctx context.Context, loaded LoadedHandler, key string, versions []replica.Version, base *replica.Version, isNew bool) (Verdict, error) {
	if d, ok := loaded.(NewKeyHandler); ok && isNew {
		return d.JudgeNew(ctx, key, versions) //nolint:wrapcheck // the caller does
	}
	return loaded.Judge(ctx, key, versions, base) //nolint:wrapcheck // the caller does
}

// reviewOrigins has all conflicts looked at again: with another release of the members other bases are known.
func (c *conflictManager) reviewOrigins() {
	c.rescan = true
	for _, t := range c.store.sortedTables() {
		c.store.invalidateViews(t)
	}
}

// A version travels with the names of those that it has overwritten, but mostly without their values, which the receivers have. A node that lacks the
// value of a conflict's base all the same, or has forgotten the past of a version, asks the other members for it, and shows siblings meanwhile. Only when no
// connected member has it the conflict is judged without.

// baseRounds is how often the connected members are asked for a base that none has sent, handlerRetry apart.
const baseRounds = 3

// baseFetch is the search for a base that is not here.
type baseFetch struct {
	siblings string
	rounds   int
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
