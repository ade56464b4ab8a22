package sim

import (
	"strconv"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// scheduleFaults schedules all the faults in the profile.
func (h *history) scheduleFaults() {
	v := h.profile
	h.repeat(v.cuts, h.cut)
	h.repeat(v.crashes, h.crash)
	h.repeat(v.pauses, func() { h.anyNode().pause(h.about(2 * time.Second)) })
	h.repeat(v.joins, h.join)
	h.repeat(v.skews, h.setClock)
	h.repeat(v.restarts, func() { h.anyNode().askRestart() })
	h.repeat(v.slows, func() { h.anyNode().slowDown(h.about(2 * time.Second)) })
	h.repeat(v.absences, h.absence)
	h.repeat(v.garbage, func() { h.garbage(h.anyNode()) })
	h.repeat(v.twins, h.twin)
	h.repeat(v.standalones, h.standalone)
	h.repeat(v.full, h.fillDisk)
	h.repeat(v.rebuilds, h.rebuild)
}

func (h *history) anyNode() *node { return pick(h.world, h.nodes) }

// repeat runs do at random intervals with the given mean, until faults stop.
func (h *history) repeat(every time.Duration, do func()) {
	if every == 0 {
		return
	}
	h.after(h.about(every), func() {
		if !h.faultsStopped {
			do()
			h.repeat(every, do)
		}
	})
}

// cut splits the network, or blocks one direction of one connection, for a while.
func (h *history) cut() {
	if h.chance(h.profile.oneWay) {
		h.mute()
	} else {
		h.split()
	}
	h.after(h.about(3*time.Second), h.heal)
}

func (h *history) mute() {
	a, b := h.anyNode(), h.anyNode()
	if a == b {
		return
	}
	h.counts[CountMute]++
	h.note("cut from %s to %s", a.name, b.name)
	h.net.mute(a.name, b.name)
}

func (h *history) split() {
	sideOf := map[string]int{}
	for _, n := range h.nodes {
		sideOf[n.name] = h.rand.IntN(2)
	}
	h.counts[CountCut]++
	h.note("cut %v", sideOf)
	h.net.split(sideOf)
}

// heal restores the network. Some nodes are told that they may have lost frames.
func (h *history) heal() {
	h.note("heal")
	h.net.heal()
	for _, n := range h.up() {
		if h.chance(0.2) {
			n.lose()
		}
	}
}

// crash crashes a node or, with disks, sometimes all of them. They restart without their memory.
func (h *history) crash() {
	n := h.anyNode()
	if !n.isUp() {
		return
	}
	all := []*node{n}
	if h.options.Discs && h.chance(0.3) {
		h.counts[CountPowerCut]++
		all = h.up()
	}
	for _, n := range all {
		h.counts[CountCrash]++
		h.note("%s crashes", n.name)
		n.crash()
		n.comeBack(50*time.Millisecond+h.about(1500*time.Millisecond), nil)
	}
}

// join adds a node.
func (h *history) join() {
	if len(h.nodes) < maxJoined {
		h.counts[CountJoin]++
		h.node("n" + strconv.Itoa(len(h.nodes))).boot(nil)
	}
}

// setClock gives a node's clock a new skew.
func (h *history) setClock() {
	n := h.anyNode()
	n.skew = h.anySkew()
	n.settings = append(n.settings, setting{h.now, n.skew})
	h.counts[CountSetClock]++
	h.note("%s has its clock set, %v off", n.name, n.skew)
}

type setting struct {
	at   time.Time
	skew time.Duration
}

// mostSkew returns the greatest skew among the node's current one and those set since the given
// time.
func (n *node) mostSkew(since time.Time) time.Duration {
	most := n.skew
	for _, s := range n.settings {
		if !s.at.Before(since) {
			most = max(most, s.skew)
		}
	}
	return most
}

// slowDown makes a node process its inbox late for a while. Frames that overflow it are lost, and
// the node may or may not be told afterwards.
func (n *node) slowDown(d time.Duration) {
	if n.isSlow || !n.isUp() {
		return
	}
	n.w.counts[CountSlow]++
	n.w.note("%s is slow for %v", n.name, d)
	n.isSlow = true
	generation := n.generation
	n.w.after(d, func() {
		if n.generation != generation {
			return
		}
		n.isSlow = false
		if n.w.chance(0.5) {
			n.lose()
		}
	})
}

// lose tells the node that frames may have been lost.
func (n *node) lose() {
	n.w.counts[CountLost]++
	n.inbox = append(n.inbox, engine.Lost{})
	n.wake(0)
}

// askRestart restarts a node gracefully, as an operator would.
func (n *node) askRestart() {
	if !n.isUp() || n.stopping || n.paused {
		return
	}
	n.w.counts[CountOrderly]++
	n.stopping = true
	n.restartGracefully()
}
