package sim

import (
	"errors"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// restart carries out a node's own request to restart. The next incarnation keeps the memory,
// unless the process exits.
func (n *node) restart(e engine.Restart) {
	switch {
	case n.stopping:
		return
	case n.isTwin():
		n.takeDown()
		return
	}
	n.stopping = true
	n.w.counts[CountTrapRestart]++
	if e.Exit {
		n.w.counts[CountExit]++
		n.checkMirrored()
		n.end(nil)
		return
	}
	generation := n.generation
	n.w.after(n.w.upTo(20*time.Millisecond), func() {
		if n.generation == generation {
			n.restartGracefully()
		}
	})
}

func (n *node) restartGracefully() { n.end(n.closeGracefully()) }

// closeGracefully closes the incarnation and returns the state that it hands over.
func (n *node) closeGracefully() *engine.CarriedState {
	if number, err := n.finishSave(); err != nil {
		// The node is stopping, so the effects do not matter.
		n.driver.Step(n.w.now, engine.Saved{Number: number, Err: err})
	}
	effects, carried, err := n.driver.Close(n.w.now)
	if err != nil && !errors.Is(err, errFull) {
		n.w.fail("close %s: %w", n.name, err)
	}
	n.moved(n.driver.Moved())
	n.recordReissued(n.driver.MadeAgain())
	n.reaped(n.driver.Reaped())
	n.observe()
	n.handleEvents()
	for _, e := range effects {
		if f, ok := e.(engine.Transmit); ok {
			n.w.net.transmit(n, f)
		}
	}
	return carried
}

// end takes the node down and starts it again after a while.
func (n *node) end(carried *engine.CarriedState) {
	n.takeDown()
	n.restarts++
	n.comeBack(50*time.Millisecond+n.w.upTo(1500*time.Millisecond), carried)
}

func (n *node) comeBack(in time.Duration, carried *engine.CarriedState) {
	generation := n.generation
	n.w.after(in, func() {
		if n.generation == generation && !n.isUp() {
			n.boot(carried)
		}
	})
}

func (n *node) takeDown() {
	n.w.note("%s goes down", n.name)
	n.w.snapshots[n.actor] = n.snapshot()
	if n.isOutdated() {
		n.outdatedLeft = n.w.now
	}
	n.driver.Cancel()
	n.driver = nil
	n.generation++
	n.inbox, n.raised, n.fresh, n.watches = nil, nil, nil, nil
	if n.isTwinned() {
		n.twin.takeDown()
	}
}

// crash stops the node without notice and discards its memory.
func (n *node) crash() {
	if n.isUp() {
		n.takeDown()
	}
}
