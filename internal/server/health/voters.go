package health

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// redundantVoters is the smallest number of voters that can lose one.
const redundantVoters = 3

// withVoters adds the problems with voters that any member reports. It adds a row for each voter
// that is no longer a member.
func (c Cluster) withVoters(members []kv.Member) Cluster {
	views := slices.DeleteFunc(slices.Clone(c), func(h *Member) bool { return h.report == nil || len(h.report.Voters.Seats) == 0 })
	if len(views) == 0 {
		return c
	}
	for _, h := range c {
		if h.report != nil && h.report.Status.Consistent == nil {
			h.addProblem(Unavailable, "has not opened its copy of the strong tables yet")
		}
	}
	for _, h := range views {
		v := voting{h.report.Voters, members}
		c = v.checkSeats(c)
		v.checkGrowth(c)
	}
	if c.Err() == nil { // any other problem is more specific
		for _, h := range views {
			if h.report.Voters.Changing {
				h.waitFor("a change of the voters is in progress: it ends when the new voters have caught up; see 'kvnode cluster voters'")
			}
		}
	}
	voting{views[0].report.Voters, members}.noteFewVoters(c)
	return c
}

// voting is one member's view of the voters.
type voting struct {
	kv.Voters
	members []kv.Member
}

func (v voting) voters() (names []string) {
	for _, s := range v.Seats {
		if s.Votes && !slices.Contains(names, s.Node) {
			names = append(names, s.Node)
		}
	}
	return names
}

// spares names the connected members that could be given a vote.
func (v voting) spares() (names []string) {
	voters := v.voters()
	for _, m := range v.members {
		if m.Connected && m.Disc && !slices.Contains(voters, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (v voting) hasDisk(name string) bool {
	return slices.ContainsFunc(v.members, func(m kv.Member) bool { return m.Name == name && m.Disc })
}

// checkSeats reports the voters whose vote cannot be relied on.
func (v voting) checkSeats(c Cluster) Cluster {
	for _, s := range v.Seats {
		switch h := c.named(s.Node); {
		case !s.Votes:
		case h == nil:
			h = &Member{Name: s.Node}
			h.addProblem(Unavailable, "is a voter, but not a member")
			h.addProblem(Unavailable, stepForAbsent(s.Node))
			c = append(c, h)
		case s.Lost && v.hasDisk(s.Node):
			h.waitFor("has a new data directory, and gets its vote back after ten seconds, or at once with " + command(v.voters()))
		case s.Lost:
			h.waitFor("is a voter, but runs without its data directory: start it with --data")
		case h.Health == Unavailable:
		case !s.Connected:
			h.waitFor("is a voter that another member has not heard from yet")
		case s.Behind:
			h.waitFor("is a voter that is still catching up")
		}
	}
	return c
}

// checkGrowth reports the learners that must be promoted before the group can lose a voter.
func (v voting) checkGrowth(c Cluster) {
	voters, spares := v.voters(), v.spares()
	missing := redundantVoters - len(voters)
	if v.Fixed || missing <= 0 || missing > len(spares) {
		return
	}
	for _, name := range spares[:missing] {
		c.named(name).waitFor("is needed as a voter, and becomes one after ten minutes, or at once with " + command(slices.Concat(voters, spares[:missing])))
	}
}

func (v voting) noteFewVoters(c Cluster) {
	voters := v.voters()
	for _, name := range voters {
		switch h := c.named(name); len(voters) {
		case 1:
			h.Notes = append(h.Notes, "the only voter: strong tables depend on it")
		case 2:
			h.Notes = append(h.Notes, "one of two voters: strong tables need both")
		}
	}
}

func command(voters []string) string {
	return "'kvnode cluster voters " + strings.Join(slices.Sorted(slices.Values(voters)), " ") + "'"
}
