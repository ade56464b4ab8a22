package seats

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sites"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// Timeouts configures how long the autopilot waits before it acts.
type Timeouts struct {
	// Long is how long a learner must be present before it becomes a voter, and how long a voter
	// must be absent before it is replaced. It keeps a node that joins briefly and leaves from
	// costing the cluster its majority.
	Long time.Duration
	// Short is the longest absence that is ignored. It is also how long a voter's node must be back
	// with a new disk before that disk gets the vote. A second process started under the same name
	// exits sooner than that.
	Short time.Duration
}

// DefaultTimeouts returns the timeouts that nodes use.
func DefaultTimeouts() Timeouts { return Timeouts{Long: 10 * time.Minute, Short: 10 * time.Second} }

// The autopilot.
//
// Every node tracks how long each disk has been present or absent, so that a new leader can act at
// once, but only the leader proposes changes. It applies these rules to the data group, and the
// meta group copies the result:
//
//   - A new disk is added as a learner immediately.
//   - A voter whose node is back with a new disk is replaced by that disk after the Short timeout.
//   - A voter that has been absent for the Long timeout is replaced by a learner that has been
//     present for as long.
//   - Such learners are also promoted to reach three or five voters, unless an operator has fixed
//     the number. With several sites, the voters are spread over them; see sites.go.
//   - A promotion that is waiting for a node that has since disappeared is cancelled.
//
// Votes move only while no earlier change is in progress, and the number of voters shrinks only
// for the sake of sites. If the local node itself was not observing for a while, absences are
// counted from when it resumed.

// Autopilot adjusts the seats as nodes come and go. It is not safe for concurrent use.
type Autopilot struct {
	timeouts Timeouts
	// began is the start of the current uninterrupted observation, and now the time of the latest
	// See.
	began, now time.Duration
	present    []Node
	presences  map[uint64]presence // by disk ID
	sites      sites.Map
}

// presence is the latest interval during which a disk was continuously present.
type presence struct{ from, to time.Duration }

// NewAutopilot returns an autopilot. The times passed to See must come from a monotonic clock that
// starts at 0.
func NewAutopilot(p Timeouts) *Autopilot {
	return &Autopilot{timeouts: p, presences: map[uint64]presence{}}
}

// See records which nodes are present, including the local one. It must be called several times per
// Short timeout.
func (ap *Autopilot) See(now time.Duration, present []Node) {
	if now-ap.now > ap.timeouts.Short {
		ap.began = now
	}
	ap.now, ap.present = now, present
	for _, n := range present {
		last, ok := ap.presences[n.Disc]
		if !ok || now-last.to > ap.timeouts.Short {
			last.from = now
		}
		ap.presences[n.Disc] = presence{last.from, now}
	}
	maps.DeleteFunc(ap.presences, func(_ uint64, last presence) bool { return now-last.to > ap.timeouts.Long })
}

// Next returns the seating that this node should propose for a shard, if any. Only the shard's
// leader gets one. Other shards follow the seating of the data shard.
func (ap *Autopilot) Next(status strong.Status, id shard.ID) (shard.Seating, bool) {
	own, data := status.Shards[id], status.Shards[strong.Data]
	if !own.Leads() || data.ID == 0 {
		return shard.Seating{}, false
	}
	next := data.Roster.Seating()
	if id == strong.Data {
		next = ap.improve(data.Roster)
	}
	next.Epoch = own.Roster.Epoch
	return next, !next.IsLike(own.Roster.Seating())
}

func (ap *Autopilot) improve(r shard.Configuration) shard.Seating {
	p := plan{r.Seating(), ap.present, ap.sites}
	switch {
	case ap.isStuck(r):
		p.Seats = nil
		for _, m := range r.Members {
			if m.Votes = slices.Contains(r.Voters, m.ID); m.Votes || !m.IsLeaving {
				p.Seats = append(p.Seats, m.Seat)
			}
		}
	case r.IsSettled():
		if !ap.replace(&p) && !p.IsFixed && !p.spread(p.candidates(ap.isStable), p.voters()) {
			ap.grow(&p)
		}
	}
	p.admit()
	return p.Seating
}

// isStuck reports whether a change is waiting for a future voter that has disappeared. That would
// block all further changes.
func (ap *Autopilot) isStuck(r shard.Configuration) bool {
	return len(r.Outgoing) == 0 && slices.ContainsFunc(r.Members, func(m shard.Member) bool {
		return m.Votes && !slices.Contains(r.Voters, m.ID) && ap.absentFor(m.Address) > ap.timeouts.Short
	})
}

// replace transfers the vote of one absent disk, and reports whether it did.
func (ap *Autopilot) replace(p *plan) bool {
	for _, voter := range p.voters() {
		if p.transferVote(voter, ap.successors(p, voter)) {
			return true
		}
	}
	return false
}

// successors returns the learners that may take over a vote now. A new disk of the voter's own node
// comes first.
func (ap *Autopilot) successors(p *plan, voter shard.Address) (all []Node) {
	if ap.absentFor(voter) >= ap.timeouts.Short {
		all = p.candidates(func(n Node) bool { return n.Node == voter.Node && ap.presentFor(n) >= ap.timeouts.Short })
	}
	if ap.absentFor(voter) >= ap.timeouts.Long {
		all = append(all, p.candidates(ap.isStable)...)
	}
	return all
}

// grow promotes learners to reach three or five voters. An even number would need a larger majority
// without tolerating more failures.
func (ap *Autopilot) grow(p *plan) {
	voters, candidates := len(p.voters()), p.candidates(ap.isStable)
	for _, n := range candidates[:max(strong.VotersOf(voters+len(candidates))-voters, 0)] {
		p.seat(n.Address).Votes = true
	}
}

func (ap *Autopilot) isStable(n Node) bool { return ap.presentFor(n) >= ap.timeouts.Long }

func (ap *Autopilot) presentFor(n Node) time.Duration { return ap.now - ap.presences[n.Disc].from }

func (ap *Autopilot) absentFor(a shard.Address) time.Duration {
	return ap.now - max(ap.began, ap.presences[a.Disc].to)
}
