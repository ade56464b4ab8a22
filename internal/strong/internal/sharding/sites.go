package sharding

// Spreading the copies of shards over sites.
//
// A shard's voters are in three sites if possible. Otherwise two are in the site that has the majority of
// the main shard, so that the other site may be lost. risk ranks the alternatives. Every new copy goes
// where the risk is lowest, a copy moves if that lowers the risk, and evening out the nodes never raises
// it. So the moves end, and a site that is unreachable for a short time causes none.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// risk is lowest for the best way to place some voters. All placements within one site are equal.
func (p *planner) risk(seats []shard.Seat) int {
	var voters []shard.Address
	for _, s := range seats {
		if s.Votes {
			voters = append(voters, s.Address)
		}
	}
	switch site, size := p.Sites.Largest(voters); {
	case size <= 1:
		return 0
	case p.hasMainSite && site == p.mainSite:
		return size
	default:
		return numCopies + size
	}
}

// findMainSite notes which site has the majority of the main shard, if any.
func (p *planner) findMainSite() {
	voters := make([]shard.Address, len(p.Voters))
	for i, name := range p.Voters {
		voters[i].Node = name
	}
	p.mainSite, p.hasMainSite = p.Sites.Majority(voters)
}

// safest returns the candidates that give the lowest risk as another voter, in their order.
func (p *planner) safest(seats []shard.Seat, candidates []disk) (best []disk) {
	if len(p.Sites) == 0 {
		return candidates
	}
	lowest := 0
	for _, d := range candidates {
		switch risk := p.risk(withVoter(seats, d.Address)); {
		case best == nil || risk < lowest:
			best, lowest = []disk{d}, risk
		case risk == lowest:
			best = append(best, d)
		}
	}
	return best
}

// successorOf returns the first of the safest successors, and prefers the site of the seat that is gone.
func (p *planner) successorOf(gone shard.Seat, rest []shard.Seat, successors []disk) shard.Address {
	best := p.safest(rest, successors)
	return best[max(slices.IndexFunc(best, func(d disk) bool { return p.Sites[d.Node] == p.Sites[gone.Node] }), 0)].Address
}

// firstAsSafe returns the first candidate that can take one of the seats without raising the risk. If
// there is none, it returns the disk that has the seat.
func (p *planner) firstAsSafe(seats []shard.Seat, i int, candidates []disk) shard.Address {
	for _, d := range candidates {
		if p.Sites[d.Node] == p.Sites[seats[i].Node] || p.risk(withVoter(slices.Concat(seats[:i], seats[i+1:]), d.Address)) <= p.risk(seats) {
			return d.Address
		}
	}
	return seats[i].Address
}

// spreadOverSites returns the move of one copy that most lowers a shard's risk. It takes the copy from
// the disk that has the most.
func (p *planner) spreadOverSites(s *info) (best move, ok bool) {
	seats := s.config().Seating().Seats
	lowest := p.risk(seats)
	if len(p.Sites) == 0 || lowest == 0 || !s.isComplete() || s.phase != idle || numVoters(seats) < numCopies {
		return move{}, false
	}
	free := p.withRoomFor(s, spareBytes).candidates(s.Table.ID, seats, p.isEligible)
	slices.SortStableFunc(seats, func(a, b shard.Seat) int {
		ofTable, _ := p.surplus(s.Table.ID, b.Disc, a.Disc)
		return ofTable
	})
	for i := 0; i < len(seats) && len(free) > 0; i++ {
		rest := slices.Concat(seats[:i], seats[i+1:])
		if next := withVoter(rest, p.safest(rest, free)[0].Address); p.risk(next) < lowest {
			best, lowest, ok = move{shard: s, seats: next, why: "its copies are not spread over the sites"}, p.risk(next), true
		}
	}
	return best, ok
}
