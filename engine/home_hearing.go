package engine

import (
	"time"

	"github.com/kvnode/kvnode/clock"
)

// hearing is whether a member that is heard hears this node, too. One that does not is no home for
// it: else a link that fails in one direction would hold up writes for as long as that lasts.
type hearing struct {
	// since is when the first frame went to it after its last answer; zero when it owes none.
	since, asked time.Time
	isDeaf       bool
}

// expect notes that a member has something to answer.
func (h *hearing) expect(now time.Time) {
	if h.since.IsZero() {
		h.since, h.asked = now, now
	}
}

// note takes a frame from the member.
func (h *hearing) note(kind frameKind) {
	if kind == frameAck || kind == frameApplied || kind == frameAnswer || kind == frameCanvassed {
		*h = hearing{}
	}
}

// checkHearing asks members that owe an answer for no keys at all, and finds those that are deaf.
func (c *canvassing) checkHearing() {
	for _, p := range c.members.sorted {
		h := &p.hearing
		switch {
		case h.since.IsZero():
		case !p.knowsHomes() || !c.members.boot.ready || c.stopped || c.hasStoodStill():
			*h = hearing{}
		case c.now.Sub(h.asked) >= resendAfter:
			h.asked, h.isDeaf = c.now, c.now.Sub(h.since) > c.cfg.SuspectAfter
			c.carry(p.actor, frameCanvass, canvassFrame{})
		}
	}
}

// answers says whether an incarnation is this one, or connected both ways.
func (m *membership) answers(a clock.Actor) bool {
	return a == m.cfg.Actor || m.peers[a] != nil && !m.peers[a].hearing.isDeaf
}
