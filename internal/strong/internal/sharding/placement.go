package sharding

// Where the copies and leaders of shards are. These functions are pure. Raft's joint consensus makes
// any change safe, so the rules are about availability and even use:
//
//   - A shard has three voters. With fewer than three eligible nodes it has one, and a learner.
//   - A node is eligible if it votes in the main shard, or has been present for the Long delay.
//   - A copy is replaced if its disk is leaving or lost, has been absent for the Long delay, or for
//     the Short one while its node is back with a new disk.
//   - A copy stays on a disk whose node has a new name, and takes that name.
//   - A copy leaves a full disk if another has room. No disk gets a copy for which it lacks the room.
//   - The copies are spread over the sites; see sites.go.
//   - Otherwise each table's copies, and then its leaders, are evened out, one move at a time.

import (
	"cmp"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	numCopies = 3
	// maxMoves bounds the shards whose copies are being moved at a time, in the whole cluster.
	maxMoves = 4
	// spareBytes is added to the size of a copy that need not move, so that it does not soon move back.
	spareBytes = 32 << 20
	// fullDelay is how long a disk must be full before its copies leave. A compaction usually frees space
	// sooner, and the snapshots of a move would keep it from doing so.
	fullDelay = 2 * time.Minute
)

// move is a planned change of a shard's seats or, if those are nil, of its leader.
type move struct {
	shard  *info
	seats  []shard.Seat
	leader shard.Address
	why    string
}

// nextMove returns the move that should begin now, if any.
func (p *planner) nextMove() (move, bool) {
	hasRoom := count(p.placed, func(s *info) bool { return s.hasLeader() && !s.config().IsSettled() }) < maxMoves
	for _, s := range p.placed {
		if m, ok := p.restore(s, hasRoom); ok {
			return m, true
		}
	}
	if !hasRoom {
		return move{}, false
	}
	for _, s := range p.placed {
		if m, ok := p.spreadOverSites(s); ok {
			return m, true
		}
	}
	return p.evenOut()
}

// evenOut returns a move that evens out the nodes, for a table whose shards are all complete.
func (p *planner) evenOut() (move, bool) {
	for _, t := range p.tables {
		all := filter(p.placed, func(s *info) bool { return s.Table.ID == t.ID })
		if slices.ContainsFunc(all, func(s *info) bool { return !s.isComplete() }) {
			continue
		}
		if m, ok := p.evenOutCopies(all); ok {
			return m, true
		}
		if m, ok := evenOutLeaders(all); ok {
			return m, true
		}
	}
	return move{}, false
}

// restore returns the move that gives a shard the copies that it should have.
func (p *planner) restore(s *info, hasRoom bool) (move, bool) {
	config := s.config()
	now := config.Seating()
	switch {
	case !s.hasLeader():
	case p.isStuck(config):
		return move{shard: s, seats: presentVoters(config), why: "the node of a new copy is unreachable or full"}, true
	case config.IsSettled() && !slices.Equal(now.Seats, p.withCurrentNames(now.Seats)):
		return move{shard: s, seats: p.withCurrentNames(now.Seats), why: "a node has a new name"}, true
	case config.IsSettled() && hasRoom:
		fitting := p.withRoomFor(s, 0)
		seats := fitting.fill(s.Table.ID, fitting.replace(s.Table.ID, now.Seats))
		return move{shard: s, seats: seats, why: "a disk is new, gone, full or being removed"}, !now.IsLike(shard.Seating{Seats: seats})
	}
	return move{}, false
}

// withCurrentNames returns the seats with the names under which their disks are now listed. A seat keeps
// its name while that node is connected, because the other name may be that of a copy of its disk.
func (p *planner) withCurrentNames(seats []shard.Seat) []shard.Seat {
	seats = slices.Clone(seats)
	for i, seat := range seats {
		listed := first(p.disks, func(d disk) bool { return d.Disc == seat.Disc })
		if listed.Node != "" && !slices.ContainsFunc(p.shards.nodes, func(n *multiraft.Inventory) bool { return n.Address == seat.Address }) {
			seats[i].Node = listed.Node
		}
	}
	return seats
}

// isStuck reports whether a change waits for a future voter that cannot catch up, or for a majority of
// the voters that remain.
func (p *planner) isStuck(config *shard.Configuration) bool {
	if !config.IsSettled() && len(config.Outgoing) == 0 && !p.hasPresentMajority(config.Seating().Seats) {
		return true
	}
	return len(config.Outgoing) == 0 && slices.ContainsFunc(config.Members, func(m shard.Member) bool {
		return m.Votes && !config.Votes(m.ID) && (p.history.absentFor(m.Disc) > p.delays.Short || slices.Contains(p.Full, m.Node))
	})
}

func (p *planner) hasPresentMajority(seats []shard.Seat) bool {
	return count(seats, func(s shard.Seat) bool { return s.Votes && p.history.absentFor(s.Disc) <= p.delays.Short }) > numVoters(seats)/2
}

func presentVoters(config *shard.Configuration) (seats []shard.Seat) {
	for _, m := range config.Members {
		if config.Votes(m.ID) {
			seats = append(seats, shard.Seat{Address: m.Address, Votes: true})
		}
	}
	return seats
}

// withRoomFor returns a planner whose usable disks have a copy of a shard, or room for one.
func (p *planner) withRoomFor(s *info, extraBytes int64) *planner {
	fitting := *p
	fitting.usable = filter(p.usable, func(d disk) bool { return s.hasMember(d.Disc) || p.shards.hasRoom(d.Disc, s.size.Bytes+extraBytes) })
	return &fitting
}

// hasRoom reports whether a disk can receive rows without becoming full. Until they are compacted, they
// are also in a Raft log or a staged snapshot, and in the write-ahead logs.
func (m *shardMap) hasRoom(disk uint64, bytes int64) bool {
	i := slices.IndexFunc(m.nodes, func(n *multiraft.Inventory) bool { return n.Disc == disk })
	return i < 0 || m.notes[i].freeBytes == 0 || m.notes[i].freeBytes >= m.reserveBytes+uint64(2*bytes+min(bytes, 64<<20))
}

// replace removes the first seat that must go. A voter stays unless another disk takes its vote, or it
// is leaving and the shard can do without it.
func (p *planner) replace(table uint64, seats []shard.Seat) []shard.Seat {
	for i, seat := range seats {
		isLeaving, absence := p.isLeaving(seat.Disc), p.history.absentFor(seat.Disc)
		isFull := seat.Votes && numVoters(seats) >= numCopies && p.history.fullFor(seat.Disc) >= fullDelay
		if !isLeaving && !isFull && absence < p.delays.Short {
			continue
		}
		isGone, rest := isLeaving || isFull || absence >= p.delays.Long, slices.Concat(seats[:i], seats[i+1:])
		successors := p.successors(table, seats, seat, isGone)
		switch {
		case seat.Votes && len(successors) > 0:
			return withVoter(rest, p.successorOf(seat, rest, successors))
		case !seat.Votes && (isGone || len(successors) > 0), isLeaving && numVoters(rest) >= p.fewestVotersWithout(seat) && p.hasPresentMajority(rest):
			return rest
		}
	}
	return seats
}

func (p *planner) successors(table uint64, seats []shard.Seat, of shard.Seat, isGone bool) []disk {
	return p.candidates(table, seats, func(d disk) bool {
		isItsNewDisk := d.Node == of.Node && p.history.presentFor(d.Disc) >= p.delays.Short
		return p.isLeaving(of.Disc) || isGone && p.isEligible(d) || isItsNewDisk
	})
}

// fewestVotersWithout returns how many voters a shard must keep when one leaves without a successor. A
// working copy is given up only if the cluster is shrinking, not because other nodes are down or full.
func (p *planner) fewestVotersWithout(seat shard.Seat) int {
	if p.shards.node(seat.Disc) == nil {
		return 1
	}
	return min(max(count(p.disks, func(d disk) bool { return d.status == usable }), 1), numCopies)
}

// fill adds the voters or the learner that a shard lacks.
func (p *planner) fill(table uint64, seats []shard.Seat) []shard.Seat {
	free := p.candidates(table, seats, p.isEligible)
	// If the main shard has several voters, so has every shard, even while one of them is down.
	wanted := 1
	if len(p.Voters) > 1 || numVoters(seats)+len(free) >= numCopies {
		wanted = numCopies
	}
	for ; numVoters(seats) < wanted && len(free) > 0; free = p.candidates(table, seats, p.isEligible) {
		seats = withVoter(seats, p.safest(seats, free)[0].Address)
	}
	switch learners := p.candidates(table, seats, func(disk) bool { return true }); {
	case numVoters(seats) >= numCopies:
		return filter(seats, func(s shard.Seat) bool { return s.Votes })
	case wanted == 1:
		return p.withOneVoter(seats, p.safest(seats, learners))
	}
	return seats
}

// withOneVoter returns the seats in a cluster that is too small for three voters. The vote goes to the
// voter of the main shard, so that one node rather than each of them is indispensable.
func (p *planner) withOneVoter(seats []shard.Seat, learners []disk) []shard.Seat {
	if seats = slices.Clone(seats); len(seats) == 1 && len(learners) > 0 {
		seats = append(seats, shard.Seat{Address: learners[0].Address})
	}
	voter := slices.IndexFunc(seats, func(s shard.Seat) bool {
		return slices.Contains(p.Voters, s.Node) && slices.ContainsFunc(p.usable, func(d disk) bool { return d.Disc == s.Disc })
	})
	for i := 0; voter >= 0 && i < len(seats); i++ {
		seats[i].Votes = i == voter
	}
	return seats
}

func withVoter(seats []shard.Seat, a shard.Address) []shard.Seat {
	return append(filter(seats, func(s shard.Seat) bool { return s.Disc != a.Disc }), shard.Seat{Address: a, Votes: true})
}

func numVoters(seats []shard.Seat) int {
	return count(seats, func(s shard.Seat) bool { return s.Votes })
}

// candidates returns the usable disks that satisfy fits and do not vote in a shard, the one with the
// fewest copies first.
func (p *planner) candidates(table uint64, seats []shard.Seat, fits func(disk) bool) []disk {
	all := filter(p.usable, func(d disk) bool {
		return fits(d) && !slices.ContainsFunc(seats, func(s shard.Seat) bool { return s.Votes && s.Disc == d.Disc })
	})
	slices.SortStableFunc(all, func(a, b disk) int {
		ofTable, inAll := p.surplus(table, a.Disc, b.Disc)
		return cmp.Or(ofTable, inAll)
	})
	return all
}

// surplus returns how many more copies one disk has than another, of one table and of all.
func (p *planner) surplus(table, a, b uint64) (ofTable, inAll int) {
	return p.copies[tableAt{table, a}] - p.copies[tableAt{table, b}], p.copies[tableAt{0, a}] - p.copies[tableAt{0, b}]
}

func (p *planner) isEligible(d disk) bool {
	return slices.Contains(p.Voters, d.Node) || p.history.presentFor(d.Disc) >= p.delays.Long
}

func (p *planner) isLeaving(id uint64) bool {
	return slices.ContainsFunc(p.disks, func(d disk) bool { return d.Disc == id && d.status != usable })
}

// evenOutCopies returns the move that most reduces the difference between two nodes' copies of a table.
// A move that leaves that difference at one is made if it evens out their copies of all tables.
func (p *planner) evenOutCopies(all []*info) (best move, ok bool) {
	widest := 0
	for _, s := range all {
		seats := s.config().Seating().Seats
		free := p.withRoomFor(s, spareBytes).candidates(s.Table.ID, seats, p.isEligible)
		if s.phase != idle || len(free) == 0 || numVoters(seats) < numCopies {
			continue
		}
		for i, from := range seats {
			to := p.firstAsSafe(seats, i, free)
			if gap, inAll := p.surplus(s.Table.ID, from.Disc, to.Disc); gap > widest && (gap > 1 || inAll > 1) {
				next := withVoter(slices.Concat(seats[:i], seats[i+1:]), to)
				best, widest = move{shard: s, seats: next, why: from.Node + " has more copies than " + to.Node}, gap
			}
		}
	}
	return best, widest > 0
}

func evenOutLeaders(all []*info) (best move, ok bool) {
	leads, widest := map[uint64]int{}, 1
	for _, s := range all {
		leads[s.leader.Disc]++
	}
	for _, s := range all {
		for _, to := range s.config().Members {
			if gap := leads[s.leader.Disc] - leads[to.Disc]; to.Votes && s.phase == idle && gap > widest {
				best, widest = move{shard: s, leader: to.Address}, gap
			}
		}
	}
	return best, widest > 1
}
