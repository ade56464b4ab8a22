package sim

import (
	"errors"
	"runtime/debug"
	"strconv"
	"time"
)

// history is one random history of a small cluster.
type history struct {
	*world
	clients *clients
	length  time.Duration
}

// maxJoined limits the size to which joins grow a cluster.
const maxJoined = 5

func newHistory(o Options) *history {
	h := &history{world: newWorld(o)}
	h.profile, h.length = drawProfile(h.world, o.Faults)
	if o.Discs {
		h.profile.keepRetired = pick(h.world, []int{1, 4, 4096})
	}
	h.profile.upgrade, h.profile.full = drawUpgrade(o), drawFull(o)
	if h.profile.rebuilds = drawRebuilds(o, h.profile); h.profile.rebuilds > 0 {
		h.profile.oneSecret = false // a new cluster generates its own
	}
	if o.Length > 0 {
		h.length = o.Length
	}
	nodes := 2 + h.rand.IntN(3)
	if o.Nodes > 0 {
		nodes = o.Nodes
	}
	h.clients = &clients{w: h.world, updaters: drawUpdaters(h.world)}
	for i := range nodes {
		n := h.node("n" + strconv.Itoa(i))
		if i == 1 && h.clients.updaters != nil && o.Faults.Has(Skew) {
			n.skew = pick(h.world, []time.Duration{-24 * time.Hour, 24 * time.Hour})
		}
		h.after(h.upTo(500*time.Millisecond), func() { n.boot(nil) })
	}
	return h
}

// play runs clients and faults for the length of the history, lets the cluster quiesce, and returns
// the first violation.
func (h *history) play() (err error) {
	defer func() {
		if why := recover(); why != nil { // report the panic with its seed
			h.err = nil
			h.fail("panic: %v\n%s", why, debug.Stack())
			err = h.err
		}
	}()
	h.note("fault profile %+v", h.profile)
	h.clients.start()
	h.scheduleFaults()
	h.upgrade()
	h.run(h.length)
	h.clients.over = true
	h.quiesce()
	if u := h.clients.updaters; u != nil {
		u.check()
	}
	for _, n := range h.running() {
		n.driver.Cancel()
	}
	if errors.Is(h.err, errUnverifiable) {
		return nil
	}
	return h.err
}
