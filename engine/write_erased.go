package engine

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// What the marks of erasures mean for a write; see erase.go.

// removeErasedBeforeLocked removes the erased versions of the keys that a request is about to write. A put that
// replaced one would inherit its creation time.
func (sh *sharedState) removeErasedBeforeLocked(r *writeRequest, ws []replica.Write) {
	for i := range ws {
		if p := r.partitionOf(ws[i].Key); sh.mayBeErasedLocked(p) {
			sh.removeErasedLocked(r.table, p, ws[i].Key)
		}
	}
}

// checkErasedLocked refuses an edit of an erased value. A batch has no contexts, and a condition is true only of what
// the key still has.
func (sh *sharedState) checkErasedLocked(t *table, p *partition, w *replica.Write) error {
	if w.BaseCreated == 0 || !sh.mayBeErasedLocked(p) {
		return nil
	}
	erased := sh.erasedLocked(t, p, w.Key)
	switch {
	case w.BaseCreated >= erased.Latest:
	case createsKey(w.Edit):
		// The client has found the key deleted, and creates it. The tombstone that it names is gone with its history.
		forgetRead(w)
	case w.Edit != nil && !p.rep.Edits().FindAttempt(w.Key, w.Edit.ID).IsZero():
		// The first attempt was applied before the erasure, and this one changes nothing.
	case w.Delete && replica.IsAbsent(p.rep.Get(w.Key)):
		// The client gets what it has asked for. The record of its delete must not keep the erased value as its base.
		forgetRead(w)
	case isBaseProvablyNewer(p.rep, w, erased):
		w.BaseCreated = erased.Latest
	default:
		return fmt.Errorf("key %.64q: %w", w.Key, kv.ErrErased)
	}
	return nil
}

// createsKey reports whether the client of an edit, which may be nil, has found the key absent, and takes back no delete.
func createsKey(e *merge.Edit) bool { return e != nil && e.Base.Kind == merge.Absent && !e.PutsBack }

// forgetRead turns a write into one whose client has found no trace of the key.
func forgetRead(w *replica.Write) {
	w.Context, w.Over, w.Read, w.IsPartial = clock.Context{}, nil, new(replica.VersionTag), false
	w.BaseCreated = 0
	if e := w.Edit; e != nil {
		e.Read, e.Parents, e.Base = merge.FullRead, nil, merge.Value{Kind: merge.Absent}
		e.Last = nil // it was read before the lock, and so perhaps before the erasure
	}
}

// isBaseProvablyNewer decides on an edit that does not say when its base was created. A device of an earlier release
// sends some without a context, and contexts have no creation time until all members are upgraded.
func isBaseProvablyNewer(r *replica.Replica, w *replica.Write, erased erasure.Erased) bool {
	versions, parents := r.Get(w.Key), parentsOfWrite(w)
	if len(parents) == 0 {
		// A creation is repeated after its erasure, so the key has the erased value again. A device's edit of the first one
		// is still refused, as it would be if it named its versions.
		saysItIsErased := w.BaseCreated > erasure.LongAgo && w.BaseCreated < erased.Removing.Time
		return !saysItIsErased && slices.ContainsFunc(versions, isBaseOf(w))
	}
	isNewer := func(d clock.Dot) bool {
		isCurrent := slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Dot == d && !v.Deleted })
		return isCurrent || r.Edits().StampOfValue(w.Key, d) >= stampOf(erased.Latest)
	}
	// Every context that is issued after a removing mark has a creation time.
	return w.BaseCreated >= erased.Removing.Time && slices.ContainsFunc(parents, isNewer)
}

// isBaseOf returns a test for the versions whose value a write has as its base.
func isBaseOf(w *replica.Write) func(replica.Version) bool {
	e := w.Edit
	return func(v replica.Version) bool {
		hasBase := e != nil && e.Base.Kind == merge.Present
		return hasBase && !v.Deleted && bytes.Equal(v.Value, e.Base.Bytes)
	}
}

// provenanceLocked returns the provenance of the version that a write makes. datesCreations is the result of that
// method.
func (sh *sharedState) provenanceLocked(t *table, w *replica.Write, datesCreations bool) erasure.Provenance {
	p := t.partition(w.Key)
	var mark erasure.Mark
	if sh.mayBeErasedLocked(p) {
		mark = sh.erasedLocked(t, p, w.Key).Removing
	}
	if mark.Time == 0 && !datesCreations {
		return erasure.NewProvenance(w.BaseCreated, mark)
	}
	versions := p.rep.Get(w.Key)
	if w.BaseCreated != 0 {
		// A device of an earlier release creates a key during a network split, and edits it without a context.
		if at := slices.IndexFunc(versions, isBaseOf(w)); at >= 0 && len(parentsOfWrite(w)) == 0 {
			w.BaseCreated = max(w.BaseCreated, versions[at].Provenance().Created())
		}
		return erasure.NewProvenance(w.BaseCreated, mark)
	}
	hasReadNothing := w.Context != nil && w.If == nil && (w.Read == nil || *w.Read == "")
	isConcurrentCreation := hasReadNothing && !replica.IsAbsent(versions)
	if len(versions) == 0 || isConcurrentCreation {
		return sh.provenanceOfCreation(mark, datesCreations)
	}
	return erasure.NewProvenance(replica.OldestProvenance(versions).Created(), mark)
}

func (sh *sharedState) provenanceOfCreation(mark erasure.Mark, isDated bool) erasure.Provenance {
	if isDated {
		return erasure.NewProvenance(max(mark.Time, sh.erasureTime()), mark)
	}
	return erasure.NewProvenance(mark.Time, mark)
}

// provenanceOfCopyLocked returns the provenance of a value from a backup or a standalone node, which is a creation.
func (sh *sharedState) provenanceOfCopyLocked(t *table, key string) erasure.Provenance {
	return sh.provenanceOfCreation(sh.erasedLocked(t, t.partition(key), key).Removing, sh.datesCreations(t, sh.stamp()))
}

// erasureTime returns the cluster time.
func (sh *sharedState) erasureTime() erasure.Time { return erasure.Time(sh.time().UnixMilli()) }

// creationOfRead returns the creation time of what the versions of a key resolve to, or 0 if there are none.
func (sh *sharedState) creationOfRead(t *table, key string, versions []replica.Version) erasure.Time {
	if len(versions) == 0 {
		return 0
	}
	return sh.erased(t, key).Shown(replica.OldestProvenance(versions).Created())
}

// creationOfWrite returns the creation time of the value that a write has just stored.
func (sh *sharedState) creationOfWrite(t *table, w *replica.Write) erasure.Time {
	if w.BaseCreated != 0 {
		return w.BaseCreated
	}
	created := w.Provenance.Created()
	if wasForwarded := w.Now == 0; wasForwarded {
		// The home node may have dated the value, and has sent the key's versions with its answer.
		created = sh.creationOfRead(t, w.Key, t.partition(w.Key).versions(w.Key))
	}
	return max(created, sh.erased(t, w.Key).Latest)
}

// creationOfRepeated is creationOfWrite for a write that an earlier attempt has applied as d, not before the time since.
// The key may have been erased in between, and the client's next edit must then be refused.
func (sh *sharedState) creationOfRepeated(t *table, w *replica.Write, d clock.Dot, since erasure.Time) erasure.Time {
	versions := t.partition(w.Key).versions(w.Key)
	if at := slices.IndexFunc(versions, func(v replica.Version) bool { return v.Dot == d }); at >= 0 {
		return sh.creationOfRead(t, w.Key, versions[at:at+1])
	}
	isEdit := w.BaseCreated != 0 && (w.Edit == nil || w.Edit.Base.Kind != merge.Absent)
	if isEdit {
		return w.BaseCreated
	}
	var stored, logged erasure.Time
	var erased erasure.Erased
	p := t.partition(w.Key)
	p.view(func(r *replica.Replica) {
		erased = sh.erasedLocked(t, p, w.Key) // an edit of the new value may have arrived before the mark
		stored = r.Edits().CreationOf(w.Key, d)
		if createsKey(w.Edit) {
			logged = r.Edits().LoggedCreation(w.Edit.ID, d)
		}
	})
	latest := erased.Latest
	// A node whose clock is ahead has erased the key, so since is before the mark although the write came after it.
	// Or the first attempt's node had the fast clock, so since would be after a mark that is made later.
	if stored = max(stored, logged); stored != 0 && stored >= latest {
		return stored
	}
	if isErased := logged != 0 && logged < erased.Removing.Time; isErased {
		return logged
	}
	if sh.datesCreations(t, sh.stamp()) {
		return since
	}
	return min(since, latest)
}

// claimedCreation limits a creation time that is only the client's word. One in the future would outlast erasures.
func (sh *sharedState) claimedCreation(t *table, key string, claimed int64) erasure.Time {
	latest := max(sh.erasureTime(), sh.erased(t, key).Latest)
	if erasure.Time(claimed) > latest {
		latest = max(latest, sh.creationOfRead(t, key, t.partition(key).versions(key)))
		// The erasing node's clock was ahead, and the key's new value has arrived here before its mark.
		p := t.partition(key)
		p.view(func(*replica.Replica) { latest = max(latest, sh.erasedLocked(t, p, key).Latest) })
	}
	return max(min(erasure.Time(claimed), latest), erasure.LongAgo)
}

var errMarkAwaited = fmt.Errorf("%w: the value was created after an erasure that has not reached this node: "+
	"if a member is down, bring it back or forget it", kv.ErrNotReady)

// checkClaimedCreation delays a device's write whose creation time has been limited, while the mark with that time may be on
// its way. A node with a fast clock erases a key during a network split, and a device creates it again. If the other side
// stored the device's next edit with an earlier time, the mark would remove it.
func (sh *sharedState) checkClaimedCreation(t *table, w *replica.Write, claimed int64) error {
	ahead := claimed - int64(w.BaseCreated)
	mayBeOfFastClock := w.BaseCreated != 0 && ahead > 0 && ahead <= maxZoneError.Milliseconds()
	if mayBeOfFastClock && sh.datesCreations(t, sh.stamp()) {
		return errMarkAwaited
	}
	return nil
}
