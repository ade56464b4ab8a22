package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/keyed"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// outbox queues the keys that have been written locally and not yet sent, in the order of their
// first write. A key appears only once, because replication sends the key's state rather than the
// individual writes.
type outbox struct {
	queue   []pending
	at      keyed.Index[int] // key -> 1 + drained + index in queue
	drained int              // number of keys removed from the front of queue
}

// pending is one key in the outbox.
type pending struct {
	hashedKey

	hash  keyed.Hash
	first clock.Dot // the first mutation since the key was last sent
	more  []clock.Dot
	// covering is true if the key was last changed by a local write whose context covered all of
	// the key's dots in the log. Only then may the object be sent without those earlier dots: the
	// write has replaced whatever they did, so its own dot accounts for the object's state.
	covering bool
}

// add queues the local mutation d of the key.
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

// touch records that something other than a local write has changed the key.
func (o *outbox) touch(key string) {
	if p := o.find(key); p != nil {
		p.covering = false
	}
}

// find returns the key's entry, or nil.
func (o *outbox) find(key string) *pending {
	if at := o.at.Find(key, func(at int) bool { return o.pending(at).key == key }); at > 0 {
		return o.pending(at)
	}
	return nil
}

// touchAll calls touch for every key.
func (o *outbox) touchAll() {
	for i := range o.queue {
		o.queue[i].covering = false
	}
}

// pop removes the first n keys.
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
		o.queue = nil // it may be the tail of a large array
	}
	o.queue, o.drained = emptied(o.queue), 0
	o.at.Clear()
}

// Discard empties the outbox. It is for a node without peers to send to.
func (r *Replica) Discard() { r.outbox.pop(len(r.outbox.queue)) }

// Pending returns the number of keys that wait to be sent.
func (r *Replica) Pending() int {
	return len(r.outbox.queue)
}

// Drain removes keys from the outbox, oldest first, until their encoding would exceed maxBytes; it
// always takes at least one if there is any. It returns their current objects and the local dots
// that these carry, which the caller may track for acknowledgements. After Adopt, some dots may
// belong to the previous actor. The delta shares the replica's immutable values.
func (r *Replica) Drain(maxBytes int) (Delta, []clock.Dot) { return r.DrainTo(&Buffer{}, maxBytes) }

// DrainTo is like Drain but builds the delta in a buffer. The returned dots may be retained.
func (r *Replica) DrainTo(b *Buffer, maxBytes int) (Delta, []clock.Dot) {
	if len(r.outbox.queue) == 0 {
		return Delta{}, nil
	}
	out := r.packer(b, maxBytes)
	own := make([]clock.Dot, 0, min(len(r.outbox.queue), slabSize))
	for _, p := range r.outbox.queue {
		dots := append(append(b.dots.take(1 + len(p.more))[:0], p.first), p.more...)
		hasRecords := r.threeWay.edits.Has(p.key) // then every change since the last drain has a version's dot
		if !p.covering && !hasRecords {
			dots = append(dots, r.log.of(p.key)...)
		}
		packed := pack(r.objects.load(p.hashedKey, out.version()), dots)
		packed.omitValues = r.canOmitValues(packed.Object.Versions, p.covering && len(p.more) == 0)
		if hasRecords {
			isSole := len(packed.Object.Versions) == 1 // a closure over packed would move it to the heap
			r.attachRecords(b, &packed, merge.Selection{HasValue: func(clock.Dot) bool { return isSole }})
			isNew := func(d clock.Dot) bool { return d == p.first || slices.Contains(p.more, d) }
			packed.source = r.patchSourceOf(&packed, isNew)
			packed.notesSource = r.notesSourceOf(&packed, isNew)
		}
		r.attachReceipts(&packed, nil)
		if r.resendReceipts(&packed, p.hashedKey, p.first); !out.add(packed) {
			break
		}
		own = append(append(own, p.first), p.more...)
	}
	r.outbox.pop(len(out.objects))
	return out.delta(), own
}

// pack prepares a key's object for sending, with those of dots that do not belong to its versions.
// It may reorder dots.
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
