package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/replica"
)

// An edit of a large value travels as a patch against an earlier version (replica/wire_patches.go). A receiver that
// lacks that version treats the edit as lost, and repairs at once.
//
// It also keeps the edit for a while, and applies it as soon as the version arrives. Usually that is only late: b has
// edited what a wrote, and its frame has reached c first. And after a real loss, each edit of a hot key builds on one
// that c lacks. If c dropped those that arrive during a repair, it would have to repair for as long as the key is hot.

// The bounds on the groups that wait. The oldest make room, since repair delivers them first.
const (
	maxWaitingGroups = 256
	maxWaitingBytes  = 1 << 20
)

// waitingGroup is a group of mutations in which some patches lack their sources.
type waitingGroup struct {
	from clock.Actor
	// frame is the group's frame, in which all other groups are empty.
	frame   mutationsFrame
	bytes   int
	p       *partition
	sources []clock.Dot
	since   time.Time
}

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

// unarrived returns those of the dots that the partition lacks.
func (p *partition) unarrived(dots []clock.Dot) (lacking []clock.Dot) {
	p.view(func(r *replica.Replica) {
		lacking = slices.DeleteFunc(slices.Clone(dots), func(d clock.Dot) bool { return d.IsZero() || r.Has(d) })
	})
	return lacking
}

// awaitSources reacts to a group whose patches name versions that this node does not have.
func (o *outgoing) awaitSources(member *peer, f mutationsFrame, group int, sources []clock.Dot) {
	o.noteLostFrames(member)
	g := f.Groups[group]
	w := waitingGroup{from: member.actor, frame: f, bytes: len(g.Delta), p: o.shared.store.find(g.ID), since: o.now}
	// A version that has arrived, but whose value is gone, will not come again.
	if w.sources = w.p.unarrived(sources); len(w.sources) == 0 || w.bytes > maxWaitingBytes {
		return
	}
	w.frame.Groups = make([]mutationGroup, len(f.Groups))
	w.frame.Groups[group] = mutationGroup{ID: g.ID, Delta: slices.Clone(g.Delta)}
	o.waiting, o.waitingBytes = append(o.waiting, w), o.waitingBytes+w.bytes
	for len(o.waiting) > maxWaitingGroups || o.waitingBytes > maxWaitingBytes {
		o.takeWaiting(0)
	}
}

func (o *outgoing) takeWaiting(i int) waitingGroup {
	w := o.waiting[i]
	o.waiting, o.waitingBytes = slices.Delete(o.waiting, i, i+1), o.waitingBytes-w.bytes
	return w
}

// applyWaiting applies the groups of which a source has arrived, which may be the source of further ones.
func (o *outgoing) applyWaiting() {
	hasNewSource := func(w waitingGroup) bool { return len(w.p.unarrived(w.sources)) < len(w.sources) }
	for len(o.waiting) > 0 {
		i := slices.IndexFunc(o.waiting, hasNewSource)
		if i < 0 {
			return
		}
		w := o.takeWaiting(i)
		if member := o.members.peers[w.from]; member != nil {
			o.applyMutations(member, w.frame)
		}
	}
}

// expireWaiting drops the groups that their senders no longer remember.
func (o *outgoing) expireWaiting() {
	for len(o.waiting) > 0 && o.now.Sub(o.waiting[0].since) > sentRetention {
		o.takeWaiting(0)
	}
}
