package sim

import (
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/strong"
)

// maxDelay is the longest that a fault delays a frame.
const maxDelay = 4 * time.Second

// network carries frames. Each lane of a link preserves order, unless a fault intervenes.
type network struct {
	w       *world
	latency time.Duration
	// bytesPerSecond is the bandwidth of each lane of a link; 0 means unlimited.
	bytesPerSecond int
	faultRates     faultRates
	links          [MaxNodes][MaxNodes]link
	// resets counts the calls of dropInFlight.
	resets int
}

// faultRates holds the probability of each network fault, per frame.
type faultRates struct{ loss, doubling, delay, reordering float64 }

type link struct {
	// cut is the time until which the link drops all frames, and held is the time until which it
	// delays them.
	cut, held time.Duration
	// busy is the arrival time of the latest frame on each lane.
	busy   [2]time.Duration
	bytes  int
	frames [2]int
}

func (n *network) send(from *node, f strong.Frame) {
	w, to := n.w, n.w.named(f.To)
	if from.main != nil {
		to = to.shards
	}
	w.hash = xxh3.HashSeed(f.Payload, w.hash+uint64(w.now))
	l := &n.links[from.index][to.index]
	l.bytes += len(f.Payload)
	l.frames[f.Lane]++
	if w.now < l.cut || n.meets(Loss, n.faultRates.loss) {
		return
	}
	l.busy[f.Lane] = max(l.busy[f.Lane], w.now+n.latency/2+w.upTo(n.latency))
	if n.bytesPerSecond > 0 {
		l.busy[f.Lane] += time.Duration(len(f.Payload)) * time.Second / time.Duration(n.bytesPerSecond)
	}
	takes := max(l.busy[f.Lane], l.held) - w.now
	resets := n.resets
	arrive := func() {
		if n.resets == resets {
			to.enqueue(strong.Arrived{From: from.name, Payload: f.Payload})
		}
	}
	switch {
	case n.meets(Doubling, n.faultRates.doubling):
		w.after(takes+w.upTo(pick(w, 10*ms, maxDelay)), arrive)
	case n.meets(Delay, n.faultRates.delay):
		takes += w.upTo(maxDelay)
	case n.meets(Reordering, n.faultRates.reordering):
		takes += w.upTo(10 * n.latency)
	}
	w.after(takes, arrive)
}

func (n *network) meets(f Fault, p float64) bool {
	if !n.w.chance(p) {
		return false
	}
	n.w.counts[string(f)]++
	return true
}

// cut drops the frames from one node to another for a duration; 0 heals the link.
func (n *network) cut(from, to *node, d time.Duration) {
	n.links[from.index][to.index].cut = n.w.now + d
}

// dropInFlight drops all frames that have been sent but have not arrived.
func (n *network) dropInFlight() { n.resets++ }

func (n *network) isolate(a *node, d time.Duration) {
	for _, b := range n.w.nodes {
		n.cut(a, b, d)
		n.cut(b, a, d)
	}
}
