// Package seats decides who votes for the consistent tables. It is pure: its caller tells it the time
// and who is there, and proposes what it returns. Raft keeps every seating safe; these rules keep a
// majority within reach.
package seats

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// Node is a disc that is there, and belongs to no other groups.
type Node struct {
	shard.Address
	// IsVolatile says that it ends with its process. It is given no vote.
	IsVolatile bool
}

// Choose gives the votes to these nodes, and fixes their number. Without names it leaves the voters as
// they are, and lets them grow again.
func Choose(r shard.Configuration, present []Node, names []string) (shard.Seating, error) {
	p := plan{r.Seating()}
	if p.IsFixed = len(names) > 0; !p.IsFixed {
		return p.Seating, nil
	}
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > strong.MaxVoters {
		return p.Seating, badChoice("%d voters: name %d at most", len(names), strong.MaxVoters)
	}
	for i := range p.Seats {
		p.Seats[i].Votes = false
	}
	p.admit(present)
	for _, name := range names {
		switch i := slices.IndexFunc(present, func(n Node) bool { return n.Node == name }); {
		case i < 0 && slices.ContainsFunc(p.Seats, func(s shard.Seat) bool { return s.Node == name }):
			return p.Seating, fmt.Errorf("%w (%s cannot vote while it does not answer: start it, and try again)", kv.ErrNoQuorum, name)
		case i < 0:
			return p.Seating, badChoice("%.64q cannot vote: no node of that name is connected; see 'kvnode cluster members'", name)
		case present[i].IsVolatile:
			return p.Seating, badChoice("%s cannot vote: it has no --data", name)
		default:
			p.seat(present[i].Address).Votes = true
		}
	}
	return p.Seating, nil
}

// choiceError is a kv.ErrBadOption without that error's text, which is about tables.
type choiceError string

func badChoice(format string, args ...any) error { return choiceError(fmt.Sprintf(format, args...)) }

func (e choiceError) Error() string { return string(e) }
func (choiceError) Unwrap() error   { return kv.ErrBadOption }

// Without takes the seats of a node away. Its vote goes to a learner that is there.
func Without(r shard.Configuration, present []Node, name string) (shard.Seating, error) {
	p := plan{r.Seating()}
	for _, voter := range p.voters() {
		if voter.Node == name && !p.transferVote(voter, p.candidates(present, func(n Node) bool { return n.Node != name })) {
			return p.Seating, fmt.Errorf("%w: %s votes for the consistent tables, and no node can take its place: "+
				"start one with --data, or name fewer with 'kvnode cluster voters NODE...'", kv.ErrUnsupported, name)
		}
	}
	p.Seats = slices.DeleteFunc(p.Seats, func(s shard.Seat) bool { return s.Node == name })
	return p.Seating, nil
}

// plan is a seating in the making.
type plan struct{ shard.Seating }

// seat returns nil for a disc that has none.
func (p *plan) seat(a shard.Address) *shard.Seat {
	if i := slices.IndexFunc(p.Seats, func(s shard.Seat) bool { return s.Disc == a.Disc }); i >= 0 {
		return &p.Seats[i]
	}
	return nil
}

func (p *plan) voters() (all []shard.Address) {
	for _, s := range p.Seats {
		if s.Votes {
			all = append(all, s.Address)
		}
	}
	return all
}

// admit seats new discs as learners, and takes away the earlier discs of their nodes unless these vote.
// A disc that is there under another name keeps its seat.
func (p *plan) admit(present []Node) {
	for _, n := range present {
		switch s := p.seat(n.Address); {
		case s == nil:
			p.Seats = append(p.Seats, shard.Seat{Address: n.Address})
		case !slices.ContainsFunc(present, func(n Node) bool { return n.Address == s.Address }):
			s.Node = n.Node
		}
	}
	p.Seats = slices.DeleteFunc(p.Seats, func(s shard.Seat) bool {
		return !s.Votes && !isAmong(s.Address, present) && slices.ContainsFunc(present, func(n Node) bool { return n.Node == s.Node })
	})
}

// candidates returns the learners that could be given a vote.
func (p *plan) candidates(present []Node, fits func(Node) bool) []Node {
	return slices.DeleteFunc(slices.Clone(present), func(n Node) bool {
		s := p.seat(n.Address)
		return s == nil || s.Votes || n.IsVolatile || !fits(n)
	})
}

// transferVote gives a vote to the first of the heirs, and reports whether there is one.
func (p *plan) transferVote(voter shard.Address, successors []Node) bool {
	if len(successors) == 0 {
		return false
	}
	p.seat(voter).Votes, p.seat(successors[0].Address).Votes = false, true
	return true
}

func isAmong(a shard.Address, present []Node) bool {
	return slices.ContainsFunc(present, func(n Node) bool { return n.Disc == a.Disc })
}
