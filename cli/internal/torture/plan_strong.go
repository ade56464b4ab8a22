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
	aimChance = 0.6
	// pause is the shortest suspension or cut. It is long enough for a new leader to take over.
	pause = time.Second
	// outage is longer than a node retries a write, so that the node has to report the write's
	// outcome.
	outage = 6 * time.Second
)

// strongPlanner draws the episodes for strong tables. It samples faults without replacement, so
// that all kinds occur about equally often.
type strongPlanner struct {
	planner
	// losses holds groups of process failures, of which each episode takes one. cuts holds the
	// network faults.
	losses shuffleBag[[]Fault]
	cuts   shuffleBag[Fault]
}

func newStrongPlanner(p planner) *strongPlanner {
	d := &strongPlanner{planner: p, cuts: shuffleBag[Fault]{all: p.allowed(Cut, Split, OneWay)}}
	for _, group := range [][]Fault{{Kill, Leave}, {Power}, {LostDisk, Kill}} {
		if group = p.allowed(group...); len(group) > 0 {
			d.losses.all = append(d.losses.all, group)
		}
	}
	return d
}

// next draws an episode. It has at most one lost disk, and its checkpoint waits until that node is
// a voter again.
func (p *strongPlanner) next() episode {
	group, _ := p.losses.take(p.rand)
	slots := max(1, len(group))
	if slices.Contains(group, LostDisk) {
		slots = replacementSlots
	}
	lanes := make([][]action, 3)
	for i := range slots {
		for lane, actions := range [][]action{p.loss(group[min(i, len(group)):]), p.cut(), p.stall()} {
			for _, a := range actions {
				a.at += time.Duration(i) * slot
				a.isAimed = a.fault != Power && p.rand.Float64() < aimChance
				lanes[lane] = append(lanes[lane], a)
			}
		}
	}
	if slots == replacementSlots && len(lanes[1]) > 0 && p.rand.IntN(2) == 0 {
		lanes[1] = prolonged(lanes[1])
	}
	return episode{lasts: time.Duration(slots) * slot, lanes: slices.DeleteFunc(lanes, func(lane []action) bool { return lane == nil })}
}

// loss draws the first failure of a group.
func (p *strongPlanner) loss(group []Fault) []action {
	switch {
	case len(group) == 0:
		return nil
	case group[0] == Power:
		return p.power(slot / 2)
	default:
		return []action{{fault: group[0], at: p.upTo(slot / 2), lasts: p.upTo(2 * pause), nodes: []int{p.rand.IntN(p.nodes)}}}
	}
}

func (p *strongPlanner) cut() []action {
	if p.rand.Float64() >= 0.8 {
		return nil
	}
	fault, ok := p.cuts.take(p.rand)
	if !ok {
		return nil
	}
	a := p.networkFault(fault, slot)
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
func (p *strongPlanner) stall() []action {
	if p.rand.Float64() >= 0.4 || !slices.Contains(p.faults, Stop) {
		return nil
	}
	return []action{{fault: Stop, at: p.upTo(slot - 2*pause), lasts: pause + p.upTo(pause), nodes: []int{p.rand.IntN(p.nodes)}}}
}

// shuffleBag returns all its items in random order, and then reshuffles.
type shuffleBag[T any] struct{ all, left []T }

func (d *shuffleBag[T]) take(r *rand.Rand) (item T, ok bool) {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
		r.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	if len(d.left) == 0 {
		return item, false
	}
	item, d.left = d.left[0], d.left[1:]
	return item, true
}
