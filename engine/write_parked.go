package engine

import (
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// No version before its ancestors.
//
// Siblings of a three-way table can be merged only with the records of the edits that led to them. A frame of
// mutations has only its sender's newest edits, and so has a frame of the home protocol. If a link returns for a moment
// during a network split, such an edit would make its key fail until the split has healed. So a node applies an edit only
// if its parents have arrived, or come with it. Repair and the answer to a fetch need no such check, because they
// include every record that the node lacks.
//
// The frame is parked meanwhile, and handled again as soon as the parent arrives. Usually that is only late: b has
// edited what a wrote, and its frame has reached c first. Otherwise the node fetches the key from the frame's sender.
// A frame whose patch lacks its source is parked in the same way.
//
// Dropping the frame would be safe too. But after a loss, each edit of a hot key builds on one that the node lacks, so
// it would have to repair for as long as the key is hot.

// The bounds on the parked frames. The oldest make room, since repair delivers them first.
const (
	maxParkedFrames = 256
	maxParkedBytes  = 1 << 20
)

// parkedFrame is a frame, or one group of its mutations, that waits for a version.
type parkedFrame struct {
	from    clock.Actor
	awaited awaitedVersions
	// retry handles the frame again.
	retry func()
	bytes int
	// The frame is parked from since to until.
	since, until time.Time
	// isRequested is set once the node has asked for what it lacks.
	isRequested bool
}

// awaitedVersions are versions that a partition lacks. The arrival of any of them is a reason to try a frame again.
type awaitedVersions struct {
	p *partition
	// key is empty for the sources of patches, whose keys are not known.
	key  string
	dots []clock.Dot
}

func (a awaitedVersions) hasAnyArrived() (has bool) {
	a.p.view(func(r *replica.Replica) {
		has = slices.ContainsFunc(a.dots, func(d clock.Dot) bool { return hasArrived(r, a.key, d) })
	})
	return has
}

// hasArrived reports whether a replica has got a write of a key, or knows that it is lost.
func hasArrived(r *replica.Replica, key string, d clock.Dot) bool {
	return r.Has(d) || r.Includes(key, d) || r.IsLost(d)
}

// removeEarlyEdits removes the objects from a delta that have an edit whose parent is missing. It returns what the first
// of them waits for, or nil.
func (o *outgoing) removeEarlyEdits(p *partition, delta *replica.Delta) (first *awaitedVersions) {
	if !slices.ContainsFunc(delta.Objects, func(object replica.Packed) bool { return len(object.Records) > 0 }) {
		return nil
	}
	p.view(func(r *replica.Replica) {
		delta.Objects = slices.DeleteFunc(delta.Objects, func(object replica.Packed) bool {
			edit, parent, isEarly := merge.FindMissingParent(object.Records, object.Dots, func(d clock.Dot) bool {
				return hasArrived(r, object.Key, d) || o.shared.store.isRetired(d.Actor)
			})
			if isEarly && first == nil {
				// The edit itself counts too. A put without an idempotency key may have been stored before its parent, and
				// then comes without it in a fetch.
				first = &awaitedVersions{p: p, key: strings.Clone(object.Key), dots: []clock.Dot{parent, edit}}
			}
			return isEarly
		})
	})
	return first
}

// parkGroup parks one group of a frame of mutations.
func (o *outgoing) parkGroup(sender *peer, f mutationsFrame, group int, awaited awaitedVersions) {
	g := f.Groups[group]
	f.Groups = make([]mutationGroup, len(f.Groups))
	f.Groups[group] = mutationGroup{ID: g.ID, Delta: slices.Clone(g.Delta)}
	retry := func() { o.applyMutations(sender, f) }
	o.park(sender, parkedFrame{awaited: awaited, retry: retry, bytes: len(g.Delta), until: o.now.Add(sentRetention)})
}

// earlyObjectsError says that a frame of the home protocol cannot be handled yet.
type earlyObjectsError struct{ awaited awaitedVersions }

func (*earlyObjectsError) Error() string { return "an edit has arrived before its parent" }

// parkHomeFrame parks such a frame. It waits only briefly, since its sender repeats it for as long as it matters.
func (c *Core) parkHomeFrame(sender *peer, kind frameKind, body []byte, awaited awaitedVersions) {
	body = slices.Clone(body)
	retry := func() { c.handle(kind, sender.actor, body) }
	c.outgoing.park(sender, parkedFrame{awaited: awaited, retry: retry, bytes: len(body), until: c.now.Add(handoffTimeout)})
}

func (o *outgoing) park(sender *peer, f parkedFrame) {
	f.from, f.since = sender.actor, o.now
	isTooLarge := f.bytes > maxParkedBytes
	if isTooLarge || !o.mayArriveSoon(f.awaited, sender) {
		f.isRequested = o.request(sender, f.awaited)
	}
	if isTooLarge {
		return
	}
	o.parked, o.parkedBytes = append(o.parked, f), o.parkedBytes+f.bytes
	for len(o.parked) > maxParkedFrames || o.parkedBytes > maxParkedBytes {
		if sender := o.members.peers[o.takeParked(0).from]; sender != nil {
			o.noteLostFrames(sender)
		}
	}
}

// mayArriveSoon reports whether a write that a frame has overtaken is worth waiting for. One of the frame's own sender cannot
// arrive, because its frames do so in order. One from outside the table's scope would make a site's writes wait for the link.
func (o *outgoing) mayArriveSoon(awaited awaitedVersions, sender *peer) bool {
	author := o.members.peers[awaited.dots[0].Actor]
	return author != nil && author.actor != sender.actor && o.isInScope(author, o.shared.store.isPerSite(awaited.p.id.Table))
}

// request asks a peer for what one of its frames waits for. It reports false if that must be tried again later.
func (o *outgoing) request(sender *peer, awaited awaitedVersions) bool {
	o.members.home.handoff.invalidate(sender)
	if soon := o.now.Add(sender.roundTrip()); sender.nextSync.After(soon) {
		sender.nextSync = soon
	}
	// No request waits for a key from outside its table's scope, and repair brings that across the link only once.
	isInScope := o.isInScope(sender, o.shared.store.isPerSite(awaited.p.id.Table))
	isLeftToRepair := awaited.key == "" || !isInScope || !o.boot.ready
	return isLeftToRepair || o.conflicts.fetchFrom(sender, awaited.p.id, awaited.key)
}

func (o *outgoing) takeParked(i int) parkedFrame {
	f := o.parked[i]
	o.parked, o.parkedBytes = slices.Delete(o.parked, i, i+1), o.parkedBytes-f.bytes
	return f
}

// retryParked handles the frames whose version has arrived. They may bring those of further frames.
func (o *outgoing) retryParked() {
	for len(o.parked) > 0 && !o.stopped {
		i := slices.IndexFunc(o.parked, func(f parkedFrame) bool { return f.awaited.hasAnyArrived() })
		if i < 0 {
			return
		}
		if f := o.takeParked(i); o.members.peers[f.from] != nil {
			f.retry()
		}
	}
}

// tickParked drops the frames that have waited too long, and asks for the versions that are overdue.
func (o *outgoing) tickParked() {
	for i := len(o.parked) - 1; i >= 0; i-- {
		f := &o.parked[i]
		switch sender := o.members.peers[f.from]; {
		case sender == nil, o.now.After(f.until):
			o.takeParked(i)
		case !f.isRequested && o.now.Sub(f.since) >= TickInterval:
			f.isRequested = o.request(sender, f.awaited)
		}
	}
}

// An edit of a large value travels as a patch against an earlier version (replica/wire_patches.go). A receiver that
// lacks that version treats the edit as lost, and repairs at once. It also parks the edit, and applies it as soon as the
// version arrives.

// ValueOf implements replica.Sources.
func (p *partition) ValueOf(key string, d clock.Dot) (value []byte) {
	if p.spill.isOn.Load() {
		return p.loadValueOf(key, d)
	}
	p.view(func(r *replica.Replica) {
		v, _ := r.ValueOf(key, d)
		value = v.Bytes
	})
	return value
}

// NotesOf is ValueOf for the notes of a version.
func (p *partition) NotesOf(key string, d clock.Dot) (notes merge.Notes) {
	p.use(key)
	p.view(func(r *replica.Replica) { notes = r.NotesOf(key, d) })
	return notes
}

// awaitedSources returns those sources of patches that may still arrive, or nil. One that has arrived, but whose value
// is gone, will not come again.
func (p *partition) awaitedSources(sources []clock.Dot) *awaitedVersions {
	p.view(func(r *replica.Replica) {
		sources = slices.DeleteFunc(slices.Clone(sources), func(d clock.Dot) bool { return d.IsZero() || hasArrived(r, "", d) })
	})
	if len(sources) == 0 {
		return nil
	}
	return &awaitedVersions{p: p, dots: sources}
}
