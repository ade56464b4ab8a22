package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// pendingAcks are what this step confirms to the senders of mutations. Once a member has confirmed a mutation others may drop their last copy of what it has replaced: so it is on disc
// first where it is to be. Of a table whose writers do not wait for that they are told at once that it is in memory, which nobody else relies on.
type pendingAcks struct {
	// volatile have nothing that is to be on disc, kept have, and lax are of these what nobody waits for.
	volatile, durable, lazy map[clock.Actor][]frameAcked
	// applied is what is to be told of the lax ones.
	applied map[clock.Actor][]frameAcked
}

func newPendingAcks() pendingAcks {
	return pendingAcks{
		volatile: map[clock.Actor][]frameAcked{}, durable: map[clock.Actor][]frameAcked{}, lazy: map[clock.Actor][]frameAcked{},
		applied: map[clock.Actor][]frameAcked{},
	}
}

// add notes what a frame of mutations is answered, and where its groups were applied: nil stands for one that was skipped.
func (a *pendingAcks) add(to clock.Actor, ack frameAcked, applied []*partition) {
	durable, lazy := 0, 0
	for _, p := range applied {
		if p != nil && p.isPersistent() {
			if durable++; p.isLazySync() {
				lazy++
			}
		}
	}
	if lazy > 0 {
		a.applied[to] = append(a.applied[to], lazyGroupsOnly(ack.Sequence, applied))
	}
	switch durable {
	case 0:
		a.volatile[to] = append(a.volatile[to], ack)
	case lazy:
		a.lazy[to] = append(a.lazy[to], ack)
	default:
		a.durable[to] = append(a.durable[to], ack)
	}
}

// lazyGroupsOnly confirms those groups alone whose writers do not wait for the disc.
func lazyGroupsOnly(sequence uint64, applied []*partition) frameAcked {
	ack := frameAcked{Sequence: sequence}
	for i, p := range applied {
		if p == nil || !p.isPersistent() || !p.isLazySync() {
			ack.Skipped = append(ack.Skipped, i)
		}
	}
	return ack
}

func (o *outgoing) sendAcks() {
	send := func(acks map[clock.Actor][]frameAcked, kind frameKind, early, lazy bool) {
		if len(acks) == 0 {
			return
		}
		for _, to := range clock.SortedActors(acks) {
			o.do(Transmit{To: to.String(), Lane: LaneFast, Payload: o.codec.frame(kind, ackFrame{Acks: acks[to]}), early: early, lazy: lazy})
		}
		clear(acks)
	}
	send(o.acks.applied, frameApplied, true, false)
	send(o.acks.volatile, frameAck, true, false)
	send(o.acks.durable, frameAck, false, false)
	send(o.acks.lazy, frameAck, false, true)
}

func (o *outgoing) onAck(from clock.Actor, f ackFrame) error {
	o.confirmed(from, f, func(g sentGroup) { g.p.witnessDots(from, g.dots) })
	for _, a := range f.Acks {
		if s, ok := o.sent[a.Sequence]; ok {
			o.confirmSent(a.Sequence, s, from)
		}
	}
	o.catchUps.confirmed(from, f)
	return nil
}

// onApplied learns that a member has mutations in memory which are to be on disc.
func (o *outgoing) onApplied(from clock.Actor, f ackFrame) error {
	o.confirmed(from, f, func(g sentGroup) { o.ackTracker.noteApplied(from, g.p, g.dots) })
	return nil
}

// confirmed has each group noted that a member confirms, and tells those who wait for it.
func (o *outgoing) confirmed(from clock.Actor, f ackFrame, note func(sentGroup)) {
	touched := make([]*partition, 0, Partitions)
	for _, a := range f.Acks {
		s, ok := o.sent[a.Sequence]
		if !ok {
			continue
		}
		for i, g := range s.groups {
			if !slices.Contains(a.Skipped, i) {
				note(g)
				touched = append(touched, g.p)
			}
		}
	}
	if p, ok := o.members.peers[from]; ok && len(f.Acks) > 0 {
		p.window.confirm(f.Acks[len(f.Acks)-1].Sequence)
	}
	o.ackTracker.checkWaiters(touched)
}
