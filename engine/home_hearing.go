package engine

import (
	"time"

	"github.com/kvnode/kvnode/clock"
)

// reachability is whether a member that is heard hears this node, too. One that does not is no home for
// it: else a link that fails in one direction would hold up writes for as long as that lasts.
type reachability struct {
	// since is when the first frame went to it after its last answer; zero when it owes none.
	since, asked   time.Time
	isUnresponsive bool
}

// expect notes that a member has something to answer.
func (h *reachability) expect(now time.Time) {
	if h.since.IsZero() {
		h.since, h.asked = now, now
	}
}

// note takes a frame from the member.
func (h *reachability) note(kind frameKind) {
	if kind == frameAck || kind == frameApplied || kind == frameAnswer || kind == frameHandoffReply {
		*h = reachability{}
	}
}

// checkReachability asks members that owe an answer for no keys at all, and finds those that are deaf.
func (hr *handoffReads) checkReachability() {
	for _, p := range hr.members.sorted {
		h := &p.reachability
		switch {
		case h.since.IsZero():
		case !p.supportsHomes() || !hr.members.boot.ready || hr.stopped || hr.wasPaused():
			*h = reachability{}
		case hr.now.Sub(h.asked) >= resendAfter:
			h.asked, h.isUnresponsive = hr.now, hr.now.Sub(h.since) > hr.cfg.SuspectAfter
			hr.transmit(p.actor, frameHandoff, handoffFrame{})
		}
	}
}

// isReachable says whether an incarnation is this one, or connected both ways.
func (m *membership) isReachable(a clock.Actor) bool {
	return a == m.cfg.Actor || m.peers[a] != nil && !m.peers[a].reachability.isUnresponsive
}
