package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/keyed"
)

// outbox is the keys that were written here and have not been sent since, in the order of their first write. A key stands in it once: what
// travels is the state of the key, not the writes.
type outbox struct {
	queue   []pending
	at      keyed.Index[int] // key -> index in queue plus drained, from 1
	drained int              // how many keys have left the queue's front
}

// pending is one key of the outbox.
type pending struct {
	hashedKey

	hash  keyed.Hash
	first clock.Dot // the first mutation that was made since the key was last sent
	more  []clock.Dot
	// covering is true while the last thing that touched the key was a local write which covers every mutation of the key that is not known to
	// be everywhere. Only then may its object travel without the dots of those: the write's own dot stands for what they did.
	covering bool
}

// add records the mutation d of the key.
func (o *outbox) add(k hashedKey, d clock.Dot, covering bool) {
	at, hash := o.at.Enter(k.key, func(at int) bool { return o.pending(at).key == k.key })
	if *at > 0 {
		p := o.pending(*at)
		p.more = append(p.more, d)
		p.covering = covering
		return
	}
	o.queue = append(o.queue, pending{hashedKey: k, hash: hash, first: d, covering: covering})
	*at = o.drained + len(o.queue)
}

func (o *outbox) pending(at int) *pending { return &o.queue[at-1-o.drained] }

// touch records that something else than a local write changed what is known of the key.
func (o *outbox) touch(key string) {
	if p := o.find(key); p != nil {
		p.covering = false
	}
}

// find returns what is pending of the key, nil for nothing.
func (o *outbox) find(key string) *pending {
	if at := o.at.Find(key, func(at int) bool { return o.pending(at).key == key }); at > 0 {
		return o.pending(at)
	}
	return nil
}

// touchAll is touch for every key.
func (o *outbox) touchAll() {
	for i := range o.queue {
		o.queue[i].covering = false
	}
}

// pop takes the first n keys out.
func (o *outbox) pop(n int) {
	if n < len(o.queue) {
		for _, p := range o.queue[:n] {
			o.drained++
			o.at.Replace(p.hash, o.drained, 0)
		}
		clear(o.queue[:n])
		o.queue = o.queue[n:]
		return
	}
	if o.drained > 0 {
		o.queue = nil // it may be the end of a long one
	}
	o.queue, o.drained = emptied(o.queue), 0
	o.at.Clear()
}

// Discard empties the outbox, for when there is nobody to send to.
func (r *Replica) Discard() { r.outbox.pop(len(r.outbox.queue)) }

// Pending returns the number of keys that wait to be sent.
func (r *Replica) Pending() int {
	return len(r.outbox.queue)
}

// Drain takes keys out of the outbox, in the order in which they were first written, until their encoding would exceed maxBytes, but at least
// one if there is any. It returns their objects as they are now, and the mutations made here that travel with them, which the caller may track
// for acknowledgements; after Adopt some may be of the earlier incarnation. The delta shares the replica's values, which never change.
func (r *Replica) Drain(maxBytes int) (Delta, []clock.Dot) { return r.DrainTo(&Buffer{}, maxBytes) }

// DrainTo is Drain with the delta in a buffer. The dots may be kept.
func (r *Replica) DrainTo(b *Buffer, maxBytes int) (Delta, []clock.Dot) {
	if len(r.outbox.queue) == 0 {
		return Delta{}, nil
	}
	out := r.packer(b, maxBytes)
	own := make([]clock.Dot, 0, min(len(r.outbox.queue), slabSize))
	for _, p := range r.outbox.queue {
		dots := append(append(b.dots.take(1 + len(p.more))[:0], p.first), p.more...)
		if !p.covering {
			dots = append(dots, r.log.of(p.key)...)
		}
		packed := pack(r.objects.load(p.hashedKey, out.version()), dots)
		packed.omitValues = r.canOmitValues(packed.Object.Versions, p.covering && len(p.more) == 0)
		if !out.add(packed) {
			break
		}
		own = append(append(own, p.first), p.more...)
	}
	r.outbox.pop(len(out.objects))
	return out.delta(), own
}

// pack returns the object of a key for travelling, with those of the dots that are not versions of it. It may reorder dots.
func pack(e entry, dots []clock.Dot) Packed {
	dots = slices.DeleteFunc(dots, func(d clock.Dot) bool { return hasDot(e.Versions, d) })
	if len(dots) == 0 {
		return Packed{Key: e.at.key, Object: e.Object}
	}
	slices.SortFunc(dots, clock.Dot.Compare)
	return Packed{Key: e.at.key, Object: e.Object, Dots: slices.Compact(dots)}
}

func hasDot(vs []Version, d clock.Dot) bool {
	for i := range vs {
		if vs[i].Dot == d {
			return true
		}
	}
	return false
}
