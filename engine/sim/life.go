package sim

import (
	"errors"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// restart ends the incarnation soon, as the node has asked for; the next one keeps the memory, unless it is the process that ends.
func (n *node) restart(e engine.Restart) {
	switch {
	case n.ending:
		return
	case n.isTwin():
		n.takeDown()
		return
	}
	n.ending = true
	n.w.counts[CountTrapRestart]++
	if e.Exit {
		n.w.counts[CountExit]++
		n.checkMirrored()
		n.end(nil)
		return
	}
	life := n.life
	n.w.after(n.w.upTo(20*time.Millisecond), func() {
		if n.life == life {
			n.closeInOrder()
		}
	})
}

func (n *node) closeInOrder() { n.end(n.sayGoodbye()) }

// sayGoodbye closes the incarnation and returns its memory.
func (n *node) sayGoodbye() *engine.CarriedState {
	if number, err := n.finishSave(); err != nil {
		n.driver.Step(n.w.now, engine.Saved{Number: number, Err: err}) // it goes down: nothing else comes of that
	}
	effects, legacy, err := n.driver.Close(n.w.now)
	if err != nil && !errors.Is(err, errFull) {
		n.w.fail("close %s: %w", n.name, err)
	}
	n.moved(n.driver.Moved())
	n.again(n.driver.MadeAgain())
	n.reaped(n.driver.Reaped())
	n.observe()
	n.hear()
	for _, e := range effects {
		if f, ok := e.(engine.Transmit); ok {
			n.w.net.transmit(n, f)
		}
	}
	return legacy
}

// end takes the node down; it comes back after a while.
func (n *node) end(legacy *engine.CarriedState) {
	n.takeDown()
	n.restarts++
	n.comeBack(50*time.Millisecond+n.w.upTo(1500*time.Millisecond), legacy)
}

func (n *node) comeBack(in time.Duration, legacy *engine.CarriedState) {
	life := n.life
	n.w.after(in, func() {
		if n.life == life && !n.isUp() {
			n.boot(legacy)
		}
	})
}

func (n *node) takeDown() {
	n.w.note("%s goes down", n.name)
	n.w.estates[n.actor] = n.estate()
	if n.isLatecomer() {
		n.latecomerLeft = n.w.now
	}
	n.driver.Cancel()
	n.driver = nil
	n.life++
	n.inbox, n.raised, n.fresh, n.watches = nil, nil, nil, nil
	if n.isTwinned() {
		n.twin.takeDown()
	}
}

// crash ends the node without a word; its memory is gone.
func (n *node) crash() {
	if n.isUp() {
		n.takeDown()
	}
}
