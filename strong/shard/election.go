package shard

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
)

const (
	// TickInterval is how often a replica wants a Tick. A leader sends a heartbeat with each.
	TickInterval = 100 * time.Millisecond
	// ElectionTicks is the election timeout. A voter stands after one to two of them without a leader.
	ElectionTicks = 6
)

// election is the timer of a replica that does not lead. Raft's own draws from crypto/rand, which no
// seed governs; so Raft is ticked only while it leads, and is told here when to stand.
type election struct {
	leader uint64
	// elapsed counts the ticks since a leader was heard or a vote given; at timeout the replica stands.
	elapsed, timeout int
}

func (e *election) tick(node *raft.RawNode, random *rand.Rand, mayCampaign bool) {
	if e.elapsed++; e.elapsed == ElectionTicks {
		e.timeout = ElectionTicks + 1 + random.IntN(ElectionTicks-1)
		_ = node.ForgetLeader() // until now it would have voted for nobody else
	}
	if mayCampaign && e.elapsed > ElectionTicks && e.elapsed >= e.timeout {
		e.elapsed = 0
		_ = node.Campaign() // Raft ignores it at a learner
	}
}
