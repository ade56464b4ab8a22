package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Tables whose scope is the site.
//
// Such a table is replicated to all members, but its requests do not wait for another site. The sites
// behave like the sides of a network split that heals continuously:
//
//   - Acknowledgement levels count only the members of the writer's site (site_levels.go).
//   - Each site chooses its own home for a key. Handoffs ask only that site, and only changes in that site
//     start a new one (home_handoff.go).
//   - A version from another site does not make an update or a Redis batch run again. It remains as a
//     sibling.
//   - A three-way key stays available although frames from another site are lost (site_edits.go).
//   - A slow link does not stall sending (write_send.go).
//   - Siblings are then normal, so those of counters stay out of the journal (conflict_job.go).
//
// Nothing but the option is replicated. While the members disagree about it, or about a node's site, a
// key may have two homes in one site, as during any change of the membership.

// isPerSite reports whether each site has its own acknowledgement levels and homes for the table.
func (t *table) isPerSite() bool { return t.options.Scope == kv.SiteScope }

// isInSite reports whether a peer is in this node's site.
func (en *env) isInSite(p *peer) bool { return p.hello.Site == en.shared.cfg.Site }

// isInScope reports whether a peer takes part in the requests that this node gets for a table.
func (en *env) isInScope(p *peer, isPerSite bool) bool { return !isPerSite || en.isInSite(p) }

// isPerSite is table.isPerSite by name. It is false if there is no such table.
func (s *store) isPerSite(name string) bool {
	t, err := s.table(name)
	return err == nil && t.isPerSite()
}

// inScope removes the incarnations of other sites from actors, if the table's scope is the site.
func (en *env) inScope(t *table, actors []clock.Actor) []clock.Actor {
	if !t.isPerSite() {
		return actors
	}
	return slices.DeleteFunc(actors, en.shared.published.Load().isElsewhere)
}

// clockInScope is inScope for the entries of a clock.
func (sh *sharedState) clockInScope(t *table, c clock.Clock) clock.Clock {
	if t.isPerSite() {
		for _, a := range c.Actors() {
			if sh.published.Load().isElsewhere(a) {
				c.Drop(a)
			}
		}
	}
	return c
}

// siteChanges counts the changes of the membership in this node's site. members is its last state.
type siteChanges struct {
	count   uint64
	members []siteMember
}

// siteMember is the part of a member's state whose changes membership.generation counts.
type siteMember struct {
	actor                         clock.Actor
	isReady, isLeaving, isPartial bool
}

// noteSiteChange is called after every change of the membership.
func (m *membership) noteSiteChange() {
	members := []siteMember{{m.shared.cfg.Actor, m.boot.ready, m.leaving != nil, m.links.isPartial(true)}}
	for _, p := range m.sorted {
		if m.isInSite(p) {
			members = append(members, siteMember{p.actor, p.hello.Ready, p.hello.Leaving, p.links.isPartial(true)})
		}
	}
	if !slices.Equal(members, m.siteChanges.members) {
		m.siteChanges = siteChanges{m.siteChanges.count + 1, members}
	}
}

// within returns the view of this node's site if isPerSite is set, and otherwise v.
func (v *clusterView) within(isPerSite bool) *clusterView {
	if isPerSite && v.ownSite != nil {
		return v.ownSite
	}
	return v
}

// onlyOwnSite returns the value for the field ownSite.
func (v *clusterView) onlyOwnSite() *clusterView {
	isPeerElsewhere := func(p peerView) bool { return p.site != v.site }
	isMemberElsewhere := func(m catalogue.Member) bool { return v.siteOf(m.Name) != v.site }
	if !slices.ContainsFunc(v.peers, isPeerElsewhere) && !slices.ContainsFunc(v.known, isMemberElsewhere) {
		return nil
	}
	own := *v
	own.peers, own.known = slices.DeleteFunc(slices.Clone(v.peers), isPeerElsewhere), slices.DeleteFunc(slices.Clone(v.known), isMemberElsewhere)
	return &own
}

// isElsewhere reports whether an incarnation is known to be in another site. That is unknown once its
// node has restarted, since a restart may change the site.
func (v *clusterView) isElsewhere(a clock.Actor) bool {
	if i := slices.IndexFunc(v.peers, func(p peerView) bool { return p.actor == a }); i >= 0 {
		return v.peers[i].site != v.site
	}
	return slices.ContainsFunc(v.known, func(m catalogue.Member) bool {
		return m.Actor == a && v.siteOf(m.Name) != v.site && !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == m.Name })
	})
}

// Read-modify-write with a home in each site.
//
// An update or a Redis batch writes on condition that what it has read is unchanged, and otherwise runs
// again. But the other sites' homes do not wait for it, so on a hot key it would never finish. If a key has
// changed, the home therefore asks the dot log who has changed it. If only other sites have, it drops the
// condition, and writes with the causal context of the read. That replaces what was read, and leaves the
// new versions as siblings, exactly as if they had arrived a moment later.
//
// The current versions would not be enough to decide this: another site may have overwritten a write of
// this one, which the update must not ignore. In doubt the condition stays, which costs one more run. That
// happens if the log has been collected since the read, or the writer has restarted so that its site is
// unknown.

// checkCountable refuses increments of a decimal number that has two homes, since those would not add up.
func (s *store) checkCountable(t *table) error {
	if t.hasTypedValues() || s.isCounter(t) {
		return nil
	}
	if !t.isPerSite() {
		return s.checkHandlerCounts(t)
	}
	return fmt.Errorf("%w: %s has scope site, and the increments of different sites add up only with the handler %s or in a Redis table: "+
		"count in a table from 'kvnode table create NAME --scope site --handler %[3]s'", kv.ErrUnsupported, t.name, counterHandler)
}

// recordRead gives the write of an update the result that it has read, if it has read siblings of a
// three-way table. The key may have others by the time it is written. stored are the versions of the entry.
func (sh *sharedState) recordRead(t *table, w *replica.Write, stored []replica.Version, there kv.Entry) {
	if !t.isThreeWay() || len(stored) < 2 || w.Fork != nil {
		return
	}
	edit := sh.editOfRead(t, seenKey{versions: stored}, &there)
	if w.Edit != nil {
		edit.Attempt = w.Edit.Attempt
	}
	edit.Read, w.Edit = merge.ExactRead, &edit
}

// overlookOtherSitesLocked drops the condition of an update's write if the key has been changed, but
// only by other sites.
func (sh *sharedState) overlookOtherSitesLocked(t *table, w *replica.Write, now replica.Instant) {
	if len(w.If) != 1 || w.If[0].Standing == nil || w.If[0].Context == nil {
		return
	}
	read, rep := w.If[0], t.partition(w.Key).rep
	versions := rep.Get(w.Key)
	hasExpired := len(t.expiryRule().Unexpired(versions, now)) < len(versions)
	if hasExpired || replica.VersionTagOf(versions) == *read.Standing || sh.mustRereadLocked(t, w.Key, read.Context) {
		return
	}
	late := *w
	late.If, late.Context, late.Over, late.Read = nil, read.Context, read.Over, read.Standing
	if w.Edit != nil {
		late.Edit = lateEdit(*w.Edit)
	}
	if rep.Check(late) == nil { // a three-way table may no longer have the value that was read
		*w = late
	}
}

// mustRereadLocked reports whether this site may have changed a key since a read, or any site may have erased it.
func (sh *sharedState) mustRereadLocked(t *table, key string, seen clock.Context) bool {
	const longestUpdate = time.Minute
	wasJustErased := sh.cfg.Now().Sub(stampOf(sh.erased(t, key).Learned).Time()) < longestUpdate
	return wasJustErased || t.partition(key).rep.MayHaveChanged(key, seen, sh.published.Load().isElsewhere)
}

// lateEdit turns an edit of the current versions into that of a client which has read them earlier.
func lateEdit(e merge.Edit) *merge.Edit {
	if e.Read == merge.ExactRead {
		e.Read = merge.FullRead
	}
	e.Writer, e.Waived = merge.Client, e.Waived&^merge.MissingRead
	return &e
}

// overlookLocked reports whether only other sites have changed the key of a batch's read. If so,
// it limits the batch's write of that key to the versions that were read.
func (run *batchRunner) overlookLocked(index int) bool {
	read, seen := run.keyspace.reads[index], run.keyspace.contexts[index]
	if run.engine.shared.mustRereadLocked(run.t, read.key, seen) {
		return false
	}
	i := slices.IndexFunc(run.writes, func(w replica.Write) bool { return w.Key == read.key })
	if i < 0 {
		return true
	}
	w := &run.writes[i]
	w.Context, w.Read, w.Visible = seen, new(replica.VersionTagOf(read.versions)), true
	if w.Edit != nil {
		w.Edit = lateEdit(*w.Edit)
	}
	return read.p.rep.Check(*w) == nil
}
