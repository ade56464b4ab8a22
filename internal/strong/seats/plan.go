// Package seats decides which nodes are members and voters of the Raft groups of strong tables. A
// seat is the place of one disk in a group, as voter or learner, and a shard.Seating is the desired
// set of seats.
//
// The package is pure: the caller supplies the time and the connected nodes, and proposes the
// seating that is returned. Raft's joint consensus makes any change safe. The rules here are about
// availability: they keep a majority reachable.
//
//   - plan.go has the changes that an operator asks for: [Choose] and [Without].
//   - autopilot.go has the changes that the leader makes by itself: [Autopilot].
//   - sites.go spreads the voters over sites.
//   - recovery.go picks the replica to recover from after a lost majority: [PlanRecovery].
package seats

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sites"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Node is a connected node whose disk does not belong to another cluster's groups.
type Node struct {
	shard.Address
	// IsVolatile says that the node has no data directory. It is never made a voter.
	IsVolatile bool
}

// Choose makes exactly the named nodes voters, and fixes the number of voters. Without names it
// keeps the current voters and lets the autopilot add more again.
func Choose(r shard.Configuration, present []Node, names []string) (shard.Seating, error) {
	p := plan{Seating: r.Seating(), present: present}
	if p.IsFixed = len(names) > 0; !p.IsFixed {
		return p.Seating, nil
	}
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > strong.MaxVoters {
		return p.Seating, badChoice("%d voters: name %d at most", len(names), strong.MaxVoters)
	}
	for i := range p.Seats {
		p.Seats[i].Votes = false
	}
	p.admit()
	for _, name := range names {
		switch i := slices.IndexFunc(present, func(n Node) bool { return n.Node == name }); {
		case i < 0 && slices.ContainsFunc(p.Seats, func(s shard.Seat) bool { return s.Node == name }):
			return p.Seating, fmt.Errorf("%w (%s cannot become a voter while it is unreachable: start it, and try again)", kv.ErrNoQuorum, name)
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

// choiceError matches kv.ErrBadOption but omits its text, which is about tables.
type choiceError string

func badChoice(format string, args ...any) error { return choiceError(fmt.Sprintf(format, args...)) }

func (e choiceError) Error() string { return string(e) }
func (choiceError) Unwrap() error   { return kv.ErrBadOption }

// Without removes a node's seats. If the node is a voter, a connected learner takes over its vote.
func Without(r shard.Configuration, present []Node, name string) (shard.Seating, error) {
	return WithoutInSites(r, present, name, nil)
}

// WithoutInSites is like Without, given the site of each node by name. It is for internal use.
func WithoutInSites(r shard.Configuration, present []Node, name string, siteOf map[string]string) (shard.Seating, error) {
	p := plan{r.Seating(), present, siteOf}
	for _, voter := range p.voters() {
		if voter.Node == name && !p.transferVote(voter, p.candidates(func(n Node) bool { return n.Node != name })) {
			return p.Seating, fmt.Errorf("%w: %s is a voter of the strong tables, and no node can take its place yet: try again once a "+
				"replacement with --data has joined, or name fewer voters with 'kvnode cluster voters NODE...'", kv.ErrUnsupported, name)
		}
	}
	p.Seats = slices.DeleteFunc(p.Seats, func(s shard.Seat) bool { return s.Node == name })
	return p.Seating, nil
}

// plan is a seating under construction.
type plan struct {
	shard.Seating

	present []Node
	sites   sites.Map
}

// seat returns the seat of a disk, or nil.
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

// admit adds new disks as learners, and removes earlier disks of the same nodes unless they are
// voters. A disk that reappears under another node name keeps its seat.
func (p *plan) admit() {
	present := p.present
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

// candidates returns the connected, durable learners that satisfy fits.
func (p *plan) candidates(fits func(Node) bool) []Node {
	return slices.DeleteFunc(slices.Clone(p.present), func(n Node) bool {
		s := p.seat(n.Address)
		return s == nil || s.Votes || n.IsVolatile || !fits(n)
	})
}

// transferVote moves a vote to one of the successors, and reports whether there was one.
func (p *plan) transferVote(voter shard.Address, successors []Node) bool {
	if len(successors) == 0 {
		return false
	}
	previous, successor := p.voters(), p.successorOf(voter, successors)
	p.seat(voter).Votes, p.seat(successor).Votes = false, true
	if p.sites[successor.Node] != p.sites[voter.Node] {
		p.IsFixed = false
		p.spread(nil, previous) // three voters are better than five whose majority is in the wrong site
	}
	return true
}

func isAmong(a shard.Address, present []Node) bool {
	return slices.ContainsFunc(present, func(n Node) bool { return n.Disc == a.Disc })
}
