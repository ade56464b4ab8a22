package sim

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/engine"
)

const (
	countSkip      = "weeks skipped during a split"
	countReplaced  = "container replaced under a new name"
	countAutomatic = "member forgotten automatically"

	threeWeeks = 21 * 24 * time.Hour
)

// withLongSplits adds splits of six weeks, and containers that are replaced, to a history's other faults.
// It has its own random source, so that those stay as they are.
func (p faultProfile) withLongSplits(seed uint64) faultProfile {
	r := rand.New(rand.NewPCG(seed, 0x7765656b73))
	p.longSplits, p.disposable = 8*time.Second, r.IntN(4) == 0
	if r.IntN(2) == 0 {
		p.replacements = 8 * time.Second
	}
	return p
}

// longSplit splits the network, and skips six weeks once the nodes have noticed. It does so in two steps, so
// that what the first sets off can become old too.
func (h *history) longSplit() {
	h.split()
	h.after(failureTimeout+h.upTo(time.Second), func() {
		h.skip(threeWeeks)
		h.after(h.upTo(time.Second), func() {
			h.skip(threeWeeks)
			h.after(h.about(4*time.Second), h.heal)
		})
	})
}

// skip moves all clocks ahead at once. Scheduled actions, and the length of the history, move with them.
// It does nothing unless the network has been split for a while: the weeks would otherwise pass in the middle
// of the merge that follows a heal.
func (w *world) skip(d time.Duration) {
	if len(w.net.cut) > 0 && w.now.Sub(w.net.healed) >= failureTimeout {
		w.counts[countSkip]++
		w.note("%v pass", d)
		w.now, w.begin = w.now.Add(d), w.begin.Add(d)
	}
}

// replaceContainer removes a node permanently, by a crash or a graceful stop, and starts an empty one under a
// new name.
func (h *history) replaceContainer() {
	old := h.anyNode()
	if !old.isUp() || old.stopping || old.paused || len(h.nodes) >= MaxNodes {
		return
	}
	h.counts[countReplaced]++
	next := h.node("n" + strconv.Itoa(len(h.nodes)))
	h.note("%s is replaced by %s", old.name, next.name)
	if h.chance(0.5) {
		if old.disk == nil {
			_ = old.alter("mark as disposable", func(ctx context.Context, e *engine.Engine) error { return e.MarkDisposable(ctx) })
		}
		old.closeGracefully()
	}
	old.isRemoved, next.site = true, old.site
	old.memory++ // its data are gone permanently
	old.crash()
	next.boot(nil)
}

// noteAutomaticForget is engine.Config.MayForget. It tells the oracle that the member is forgotten, and checks
// that by default a member with a disk stays. A twin or a disk that is full from the start may have kept the
// others from learning of that disk.
func (n *node) noteAutomaticForget(member string) bool {
	p := n.w.profile
	if p.forgetAfter == 0 && !p.disposable && p.twins+p.full == 0 && n.w.node(member).disk != nil {
		n.w.fail("%s forgets %s, which has a disk", n.name, member)
	}
	n.w.counts[countAutomatic]++
	n.w.node(member).isForgotten = true
	return true
}
