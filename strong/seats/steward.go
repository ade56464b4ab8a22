package seats

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// Timeouts is how long the steward waits.
type Timeouts struct {
	// Long is how long a learner is there before it votes, and a voter away before it is replaced.
	// Guests must not take the majority with them.
	Long time.Duration
	// Short is the longest absence that does not count, and how long a voter's node is there with
	// another disc before that gets the vote. A second process of one name ends sooner.
	Short time.Duration
}

// DefaultTimeouts is the patience of nodes.
func DefaultTimeouts() Timeouts { return Timeouts{Long: 10 * time.Minute, Short: 10 * time.Second} }

// Autopilot changes the seats as nodes come and go. Each node has one that watches, and the leader's acts.
// It is not safe for concurrent use.
type Autopilot struct {
	timeouts Timeouts
	// began is since when it has watched without a break, and now when it last did.
	began, now time.Duration
	present    []Node
	presences  map[uint64]presence // by disc
}

// presence is from when to when a disc was last there.
type presence struct{ from, to time.Duration }

// NewAutopilot returns a steward for a monotonic clock that begins at 0.
func NewAutopilot(p Timeouts) *Autopilot {
	return &Autopilot{timeouts: p, presences: map[uint64]presence{}}
}

// See notes who is there, the own node included. It is to be called several times within Short.
func (s *Autopilot) See(now time.Duration, present []Node) {
	if now-s.now > s.timeouts.Short {
		s.began = now
	}
	s.now, s.present = now, present
	for _, n := range present {
		last, ok := s.presences[n.Disc]
		if !ok || now-last.to > s.timeouts.Short {
			last.from = now
		}
		s.presences[n.Disc] = presence{last.from, now}
	}
	maps.DeleteFunc(s.presences, func(_ uint64, last presence) bool { return now-last.to > s.timeouts.Long })
}

// Next returns the seating that the node should propose for a shard, if any. The others follow that of the data.
func (s *Autopilot) Next(status strong.Status, id shard.ID) (shard.Seating, bool) {
	own, data := status.Shards[id], status.Shards[strong.Data]
	if !own.Leads() || data.ID == 0 {
		return shard.Seating{}, false
	}
	next := data.Roster.Seating()
	if id == strong.Data {
		next = s.improve(data.Roster)
	}
	next.Epoch = own.Roster.Epoch
	return next, !next.IsLike(own.Roster.Seating())
}

func (s *Autopilot) improve(r shard.Configuration) shard.Seating {
	p := plan{r.Seating()}
	switch {
	case s.isStuck(r):
		p.Seats = nil
		for _, m := range r.Members {
			if m.Votes = slices.Contains(r.Voters, m.ID); m.Votes || !m.IsLeaving {
				p.Seats = append(p.Seats, m.Seat)
			}
		}
	case r.IsSettled():
		if replaced := s.replace(&p); !replaced && !p.IsFixed {
			s.grow(&p)
		}
	}
	p.admit(s.present)
	return p.Seating
}

// isStuck reports whether a change waits for a future voter that has gone. It would hold up all others.
func (s *Autopilot) isStuck(r shard.Configuration) bool {
	return len(r.Outgoing) == 0 && slices.ContainsFunc(r.Members, func(m shard.Member) bool {
		return m.Votes && !slices.Contains(r.Voters, m.ID) && s.absentFor(m.Address) > s.timeouts.Short
	})
}

// replace passes on one vote whose disc is gone, and reports whether it has.
func (s *Autopilot) replace(p *plan) bool {
	for _, voter := range p.voters() {
		if p.transferVote(voter, s.successors(p, voter)) {
			return true
		}
	}
	return false
}

// successors returns who may take a vote by now, the new disc of the voter's own node first.
func (s *Autopilot) successors(p *plan, voter shard.Address) (all []Node) {
	if s.absentFor(voter) >= s.timeouts.Short {
		all = p.candidates(s.present, func(n Node) bool { return n.Node == voter.Node && s.presentFor(n) >= s.timeouts.Short })
	}
	if s.absentFor(voter) >= s.timeouts.Long {
		all = append(all, p.candidates(s.present, s.isStable)...)
	}
	return all
}

// grow makes three or five: an even number needs one more for a majority, and can lose no more.
func (s *Autopilot) grow(p *plan) {
	voters, candidates := len(p.voters()), p.candidates(s.present, s.isStable)
	for _, n := range candidates[:max(strong.VotersOf(voters+len(candidates))-voters, 0)] {
		p.seat(n.Address).Votes = true
	}
}

func (s *Autopilot) isStable(n Node) bool { return s.presentFor(n) >= s.timeouts.Long }

func (s *Autopilot) presentFor(n Node) time.Duration { return s.now - s.presences[n.Disc].from }

func (s *Autopilot) absentFor(a shard.Address) time.Duration {
	return s.now - max(s.began, s.presences[a.Disc].to)
}
