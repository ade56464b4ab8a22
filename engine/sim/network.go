package sim

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// network carries frames between running nodes. Frames with the same sender, receiver and lane stay
// in order; all others may be reordered.
type network struct {
	w *world
	// cut holds the blocked directions, by node name.
	cut map[direction]bool
	// next is the arrival time of the last frame in each lane.
	next map[laneID]time.Time
	// recent holds a few recent frames.
	recent [][]byte
	// changes holds the times of all cuts and heals.
	changes []time.Time
}

type direction struct{ from, to string }

type laneID struct {
	direction
	lane int
}

func newNetwork(w *world) network {
	return network{w: w, cut: map[direction]bool{}, next: map[laneID]time.Time{}}
}

// transmit carries out a Transmit effect.
func (t *network) transmit(from *node, f engine.Transmit) {
	for _, to := range t.w.running() {
		if to == from || f.To != "" && f.To != to.address {
			continue
		}
		t.send(from, to, f)
		if !t.w.faultsStopped && t.w.chance(t.w.profile.duplicate) {
			t.w.counts[CountFrameTwice]++
			t.send(from, to, f)
		}
	}
}

func (t *network) send(from, to *node, f engine.Transmit) {
	d := direction{from.name, to.name}
	if t.cut[d] || !t.w.faultsStopped && t.w.chance(t.w.profile.loss) {
		t.w.counts[CountFrameLost]++
		return
	}
	t.remember(f.Payload)
	lane := laneID{d, f.Lane}
	at := t.w.now.Add(t.delay())
	if at.Before(t.next[lane]) {
		at = t.next[lane]
	}
	t.next[lane] = at
	sender, generation := from.address, to.generation
	t.w.after(at.Sub(t.w.now), func() {
		if to.generation == generation && !t.cut[d] {
			t.w.counts[CountFrame]++
			to.arrive(d.from, engine.Arrived{From: sender, Payload: f.Payload})
		}
	})
}

// remember keeps a frame as material for garbage.
func (t *network) remember(payload []byte) {
	if len(t.recent) < maxRecent {
		t.recent = append(t.recent, payload)
		return
	}
	t.recent[t.w.entries%maxRecent] = payload
}

func (t *network) delay() time.Duration {
	v := t.w.profile
	d := v.latency + t.w.upTo(v.jitter)
	if !t.w.faultsStopped && t.w.chance(0.01) {
		d += t.w.upTo(v.tailLatency)
	}
	return d
}

// split cuts every connection between nodes on different sides.
func (t *network) split(sideOf map[string]int) {
	for _, a := range t.w.nodes {
		for _, b := range t.w.nodes {
			if sideOf[a.name] != sideOf[b.name] {
				t.cut[direction{a.name, b.name}] = true
			}
		}
	}
	t.changes = append(t.changes, t.w.now)
}

// mute cuts one direction.
func (t *network) mute(from, to string) {
	t.cut[direction{from, to}] = true
	t.changes = append(t.changes, t.w.now)
}

func (t *network) heal() {
	clear(t.cut)
	t.changes = append(t.changes, t.w.now)
}

// island returns the running nodes that are connected to n in both directions, including n.
func (t *network) island(n *node) []holder {
	var out []holder
	for _, m := range t.w.up() {
		if !t.cut[direction{n.name, m.name}] && !t.cut[direction{m.name, n.name}] {
			out = append(out, holder{name: m.name, memory: m.memory})
		}
	}
	return out
}

// changedWithin reports whether there was a cut or a heal between two times.
func (t *network) changedWithin(from, to time.Time) bool {
	return slices.ContainsFunc(t.changes, func(at time.Time) bool { return !at.Before(from) && !at.After(to) })
}
