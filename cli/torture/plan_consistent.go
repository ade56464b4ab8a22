package torture

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// slot is the time for one network fault, one suspension and one process failure.
	slot = 3500 * time.Millisecond
	// replacementSlots cover the ten seconds that a node with a new disk waits to become a voter.
	replacementSlots = 3
	// aimChance is the probability that a fault targets the current leader.
	aimed = 0.6
	// pause is the shortest suspension or cut. It is long enough for a new leader to take over.
	pause = time.Second
	// outage is longer than a node retries a write, so that the node has to report the write's
	// outcome.
	outage = 6 * time.Second
)

// strongPlanner draws the episodes for strong tables. It samples faults without replacement, so
// that all kinds occur about equally often.
type dealer struct {
	planner
	// losses holds the groups of process failures for one episode, and cuts the network faults.
	losses deck[[]Fault]
	cuts   deck[Fault]
}

func newDealer(p planner) *dealer {
	d := &dealer{planner: p, cuts: deck[Fault]{all: p.allowed(Cut, Split, OneWay)}}
	for _, hand := range [][]Fault{{Kill, Leave}, {Power}, {LostDisk, Kill}} {
		if hand = p.allowed(hand...); len(hand) > 0 {
			d.losses.all = append(d.losses.all, hand)
		}
	}
	return d
}

// next draws an episode. It has at most one lost disk, and its checkpoint waits until that node is
// a voter again.
func (d *dealer) next() episode {
	hand, _ := d.losses.deal(d.rand)
	slots := max(1, len(hand))
	if slices.Contains(hand, LostDisk) {
		slots = replacementSlots
	}
	lanes := make([][]action, 3)
	for i := range slots {
		for lane, actions := range [][]action{d.loss(hand[min(i, len(hand)):]), d.trouble(), d.stall()} {
			for _, a := range actions {
				a.at += time.Duration(i) * slot
				a.isAimed = a.fault != Power && d.rand.Float64() < aimed
				lanes[lane] = append(lanes[lane], a)
			}
		}
	}
	if slots == replacementSlots && len(lanes[1]) > 0 && d.rand.IntN(2) == 0 {
		lanes[1] = prolonged(lanes[1])
	}
	return episode{lasts: time.Duration(slots) * slot, lanes: slices.DeleteFunc(lanes, func(lane []action) bool { return lane == nil })}
}

// loss draws the first failure of a group.
func (d *dealer) loss(hand []Fault) []action {
	switch {
	case len(hand) == 0:
		return nil
	case hand[0] == Power:
		return d.power(slot / 2)
	default:
		return []action{{fault: hand[0], at: d.upTo(slot / 2), lasts: d.upTo(2 * pause), nodes: []int{d.rand.IntN(d.nodes)}}}
	}
}

func (d *dealer) trouble() []action {
	if d.rand.Float64() >= 0.8 {
		return nil
	}
	fault, ok := d.cuts.deal(d.rand)
	if !ok {
		return nil
	}
	a := d.sever(fault, slot)
	a.lasts = min(max(a.lasts, pause), slot-a.at)
	return []action{a}
}

// prolonged extends the first action of a lane to an outage, dropping the actions that it would
// overlap.
func prolonged(lane []action) []action {
	first := lane[0]
	first.at, first.lasts = min(first.at, slot), outage
	return append([]action{first}, slices.DeleteFunc(lane[1:], func(a action) bool { return a.at < first.at+outage })...)
}

// stall draws a suspension. These are rarer than other faults, because combined with one they
// usually leave no majority.
func (d *dealer) stall() []action {
	if d.rand.Float64() >= 0.4 || !slices.Contains(d.faults, Stop) {
		return nil
	}
	return []action{{fault: Stop, at: d.upTo(slot - 2*pause), lasts: pause + d.upTo(pause), nodes: []int{d.rand.IntN(d.nodes)}}}
}

// shuffleBag returns all its items in random order, and then reshuffles.
type deck[T any] struct{ all, left []T }

func (d *deck[T]) deal(r *rand.Rand) (card T, ok bool) {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
		r.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	if len(d.left) == 0 {
		return card, false
	}
	card, d.left = d.left[0], d.left[1:]
	return card, true
}
