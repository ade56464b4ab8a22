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

// maxJoined bounds the nodes that a history grows to by itself.
const maxJoined = 5

func newHistory(o Options) *history {
	h := &history{world: newWorld(o)}
	h.weather, h.length = drawWeather(h.world, o.Faults)
	if o.Discs {
		h.weather.keepRetired = pick(h.world, []int{1, 4, 4096})
	}
	h.weather.upgrade, h.weather.full = drawUpgrade(o), drawFull(o)
	if h.weather.rebuilds = drawRebuilds(o, h.weather); h.weather.rebuilds > 0 {
		h.weather.oneSecret = false // a new cluster draws its own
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

// play lets things happen for a while, then lets the cluster come to rest, and returns the first violation.
func (h *history) play() (err error) {
	defer func() {
		if why := recover(); why != nil { // else nobody would learn its seed
			h.err = nil
			h.fail("panic: %v\n%s", why, debug.Stack())
			err = h.err
		}
	}()
	h.note("weather %+v", h.weather)
	h.clients.start()
	h.troubles()
	h.upgrade()
	h.run(h.length)
	h.clients.over = true
	h.rest()
	if u := h.clients.updaters; u != nil {
		u.check()
	}
	for _, n := range h.running() {
		n.driver.Cancel()
	}
	if errors.Is(h.err, errBeyond) {
		return nil
	}
	return h.err
}
