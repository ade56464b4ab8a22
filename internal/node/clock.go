package node

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/steady"
)

// clockSaveInterval bounds the time of running that counts as downtime after a crash.
const clockSaveInterval = time.Minute

// startClock gives the node's clock to the parts that keep something by age. Strong tables have their own, which cannot jump.
func (n *Node) startClock() {
	clocks := n.cfg.Tuning.Clocks
	if clocks == nil {
		clocks = steady.Machine()
	}
	n.clock = steady.Start(clocks, n.dir.LoadClock())
	n.cfg.Engine.SetClock(n.clock)
	n.cfg.Journal.Now, n.cfg.Journal.Earliest = n.clock.Now, n.clock.Earliest
}

// watchClock saves the clock's state and logs its jumps, until done is closed.
func (n *Node) watchClock(done <-chan struct{}) {
	// The data directory reports a disk that fails, and the next attempt follows within a minute.
	save := func() { _ = n.dir.SaveClock(n.clock.State()) }
	defer save()
	tick := time.NewTicker(clockSaveInterval)
	defer tick.Stop()
	for {
		save()
		select {
		case <-tick.C:
		case <-n.clock.Changed():
			n.logJump()
		case <-done:
			return
		}
	}
}

func (n *Node) logJump() {
	logger := n.cfg.Logger.With("node", n.cfg.Name, "node_time", n.clock.Now().UTC())
	if n.clock.IsIgnoringJump() {
		logger.Warn("the system's clock has jumped, and the node keeps its own time for now: check the clock", "follows_after", steady.SettleTime)
		return
	}
	logger.Info("the node follows the system's clock after a jump")
}
