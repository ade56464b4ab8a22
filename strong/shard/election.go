package shard

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
)

const (
	// TickInterval is how often Tick must be called. A leader sends a heartbeat on each tick.
	TickInterval = 100 * time.Millisecond
	// ElectionTicks is the election timeout. A voter campaigns after one to two timeouts without a
	// leader.
	ElectionTicks = 6
)

// election is the election timer of a replica that is not the leader. The Raft library's own timer
// draws from crypto/rand, which cannot be seeded. So the library is ticked only while it leads, and
// this timer tells it when to campaign.
type election struct {
	leader uint64
	// elapsed counts the ticks since a leader was heard from or a vote was granted. The replica
	// campaigns when it reaches timeout.
	elapsed, timeout int
}

func (e *election) tick(node *raft.RawNode, random *rand.Rand, mayCampaign bool) {
	if e.elapsed++; e.elapsed == ElectionTicks {
		e.timeout = ElectionTicks + 1 + random.IntN(ElectionTicks-1)
		_ = node.ForgetLeader() // until now it has refused to vote for others
	}
	if mayCampaign && e.elapsed > ElectionTicks && e.elapsed >= e.timeout {
		e.elapsed = 0
		_ = node.Campaign() // ignored on a learner
	}
}
