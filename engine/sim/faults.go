package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// Faults is a set of kinds of fault. The zero value means all of them.
type Faults uint64

// The kinds of fault.
const (
	// Loss loses frames.
	Loss Faults = 1 << iota
	// Duplicate delivers frames twice.
	Duplicate
	// Delay delays frames unevenly, so that those of different lanes and senders are reordered.
	Delay
	// Cut splits the network in two.
	Cut
	// Asymmetric cuts one direction of one connection.
	Asymmetric
	// Pause suspends nodes.
	Pause
	// Crash stops nodes and discards their memory.
	Crash
	// Join adds nodes.
	Join
	// Skew makes clocks wrong by up to hours, and makes them jump.
	Skew
	// Drop drops tables, and creates them again.
	Drop
	// Handler installs and activates handlers.
	Handler
	// Trap makes handlers trap, so that nodes restart in place or exit.
	Trap
	// Bulk makes some values so long that transfers take several chunks.
	Bulk
	// Restart stops nodes gracefully and restarts them with their memory.
	Restart
	// Slow makes nodes process their inbox late, and lose the frames that overflow it.
	Slow
	// Forget makes nodes unreachable, removes them from the membership, and lets most of them
	// return.
	Forget
	// Garbage sends nodes invalid frames, and frames from another cluster.
	Garbage
	// Twin starts a second node under a name that is in use.
	Twin
	// None selects no faults. Combined with others, it has no effect.
	None
)

// faultNames returns the names of the faults, in bit order.
func faultNames() []string {
	return []string{
		"loss", "duplicate", "delay", "cut", "asymmetric", "pause", "crash", "join", "skew", "drop", "handler", "trap", "bulk",
		"restart", "slow", "forget", "garbage", "twin", "none",
	}
}

// AllFaults returns every kind of fault.
func AllFaults() Faults { return None - 1 }

// Has reports whether the set includes a kind.
func (f Faults) Has(kind Faults) bool { return f == 0 || f&kind != 0 }

// String returns the names separated by commas, or "all" for the zero value.
func (f Faults) String() string {
	if f == 0 {
		return "all"
	}
	var out []string
	for i, name := range faultNames() {
		if f&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return strings.Join(out, ",")
}

// ParseFaults parses the output of String. The error for an unknown name lists the valid ones.
func ParseFaults(text string) (Faults, error) {
	if text == "all" || text == "" {
		return 0, nil
	}
	var out Faults
	for name := range strings.SplitSeq(text, ",") {
		f, err := parseFault(strings.TrimSpace(name))
		if err != nil {
			return 0, err
		}
		out |= f
	}
	return out, nil
}

func parseFault(name string) (Faults, error) {
	for i, known := range faultNames() {
		if name == known {
			return 1 << i, nil
		}
	}
	return 0, fmt.Errorf("fault %.40q is unknown; use all, or some of %s", name, strings.Join(faultNames(), ","))
}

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
	h.repeat(v.brokenLinks, h.breakLink)
	h.repeat(v.limits, h.limitMemory)
	h.repeat(v.siteFaults, h.disturbSites)
	h.repeat(v.longSplits, h.longSplit)
	h.repeat(v.replacements, h.replaceContainer)
	h.repeat(v.flaps, h.flap)
	h.repeat(v.lostDisks, h.loseDisk)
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

// breakLink cuts one connection for a while. Its two nodes may still hear of each other through a
// third.
func (h *history) breakLink() {
	a, b := h.anyNode(), h.anyNode()
	if a == b {
		return
	}
	h.counts[countBrokenLink]++
	h.note("cut between %s and %s", a.name, b.name)
	h.net.mute(a.name, b.name)
	h.net.mute(b.name, a.name)
	h.after(h.about(3*time.Second), h.heal)
}

// split cuts the network in two, and returns the side of each node.
func (h *history) split() (sideOf map[string]int) {
	sideOf = map[string]int{}
	for _, n := range h.nodes {
		sideOf[n.name] = h.rand.IntN(2)
	}
	h.counts[CountCut]++
	h.note("cut %v", sideOf)
	h.net.split(sideOf)
	return sideOf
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
	if len(h.nodes) < maxJoined && h.mayJoin() {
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
