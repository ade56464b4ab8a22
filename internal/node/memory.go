package node

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// memoryStatus reads the node's gauges of memory.
func (n *Node) memoryStatus(e *engine.Engine) *kv.MemoryStatus {
	s := n.dataStatus(e)
	s.Scratch = e.ScratchStatus()
	s.Uses = map[string]int64{}
	for use, bytes := range n.memory.Usage() {
		s.Uses[string(use)] = bytes
	}
	return &s
}

// dataStatus is memoryStatus without the uses.
func (n *Node) dataStatus(e *engine.Engine) kv.MemoryStatus {
	s := kv.MemoryStatus{Limit: n.memory.Bytes(), DataBytes: n.memory.Refresh(), EvictableBytes: e.EvictableBytes()}
	if s.Limit > 0 {
		s.DataLimit = n.memory.DataShare()
	}
	return s
}

// watchMemory refreshes the limit's figures every second, and logs how full the node is, until the engine
// stops. It runs on whole seconds, when heartbeats wake an idle process anyway.
func (n *Node) watchMemory(e *engine.Engine) {
	log := health.MemoryLog{Logger: n.cfg.Logger.With("node", n.cfg.Name)}
	defer n.memory.Track(memlimit.Caches, n.ledgerBytes.Load)()
	for {
		select {
		case <-e.Done():
			return
		case <-time.After(time.Until(time.Now().Round(time.Second).Add(time.Second))):
		}
		n.maintainLedgers(e)
		s, self := n.dataStatus(e), kv.Member{}
		if health.IsMemoryNearlyFull(&s) {
			members, _ := e.Members(context.Background()) // it does not fail
			if i := slices.IndexFunc(members, func(m kv.Member) bool { return m.Self }); i >= 0 {
				self = members[i]
			}
		}
		log.Note(&s, self)
	}
}
