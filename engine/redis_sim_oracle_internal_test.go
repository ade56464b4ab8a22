package engine

// The oracle of the simulation in redis_sim_internal_test.go. The clients check single replies themselves.

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// simLedger is what the clients have been told.
type simLedger struct {
	// counters is by key. additions and removals are by key and member.
	counters, additions, removals map[string]simRange

	// tallied counts the clients' own increments of a field.
	tallied simRange

	highestReply int
	isReplied    map[int]bool
	holder       string
	isGivenUp    map[string]bool
	nextToBeSet  string

	numWorking, lastUnique int
}

// simRange is how often something has happened, without and with the calls that are in doubt.
type simRange struct{ least, most int }

func (r simRange) plus(other simRange) simRange {
	return simRange{r.least + other.least, r.most + other.most}
}

func newSimLedger() simLedger {
	return simLedger{
		counters: map[string]simRange{}, additions: map[string]simRange{}, removals: map[string]simRange{},
		isReplied: map[int]bool{}, isGivenUp: map[string]bool{},
	}
}

func (l *simLedger) unique(prefix string) string {
	l.lastUnique++
	return fmt.Sprint(prefix, l.lastUnique)
}

// checkGrants runs after each step of a node. It finds what clients would notice only with unlucky timing.
func (w *simWorld) checkGrants(n *simNode) {
	for _, other := range w.nodes {
		if other == n || w.promise == promiseMerged {
			continue
		}
		if w.isDisconnectedByChance(n, other) {
			w.count("disconnected by chance", n.name, other.name)
			w.promise = promiseMerged
		}
		if n.hasValidGrant() && other.hasValidGrant() {
			w.check(promiseExclusive, false, "%s and %s both have a grant", n.name, other.name)
		}
		if n.hasValidGrant() && n.grant() != n.checkedGrant {
			w.check(promiseExclusive, n.hasAllOf(other), "%s takes a grant, but lacks writes that %s has", n.name, other.name)
		}
	}
	n.checkedGrant = n.grant()
}

// hasAllOf compares versions rather than clocks, because any member may reap a tombstone.
func (n *simNode) hasAllOf(other *simNode) bool {
	return !slices.ContainsFunc(other.storedKeys(), func(s storedKey) bool {
		rep := n.core.shared.store.tables[simTable].partition(s.key).rep
		return slices.ContainsFunc(s.versions, func(v replica.Version) bool { return !rep.Knows(n.core.shared.cfg.Actor, v.Dot) })
	})
}

func (n *simNode) storedKeys() (keys []storedKey) {
	t := n.core.shared.store.tables[simTable]
	for cursor := uint64(0); t != nil && cursor < endOfKeys; {
		keys, cursor = t.pageAt(cursor, 1<<20, keys)
	}
	return keys
}

// isDisconnectedByChance reports whether losses and delays have added up to a network split. A run
// fails unless that is rare.
func (w *simWorld) isDisconnectedByChance(n, other *simNode) bool {
	suspectAfter := n.core.shared.cfg.SuspectAfter
	isExpected := w.promise == promiseOrdered && (other.isPaused || w.now-max(n.resumedAt, other.resumedAt) < suspectAfter)
	return !isExpected && w.now-max(n.startedAt, other.startedAt) >= suspectAfter && !n.core.members.isReachable(other.core.shared.cfg.Actor)
}

func (n *simNode) hasValidGrant() bool {
	return n.grant() != nil && n.core.shared.validGrant(n.core.shared.store.tables[simTable], n.core.shared.cfg.Now()) != nil
}

func (w *simWorld) isConverged() bool {
	digests := w.nodes[0].Digests()
	return len(w.serving()) == len(w.nodes) && !slices.ContainsFunc(w.nodes, func(n *simNode) bool {
		return len(n.core.members.peers) != len(w.nodes)-1 || !slices.Equal(n.Digests(), digests)
	})
}

// survey counts the keys with siblings, and those that only the cleanup removes.
func (n *simNode) survey() (siblings, garbage int) {
	for _, s := range n.storedKeys() {
		if replica.IsAbsent(s.versions) {
			continue
		}
		merged := value.Merge(redisValues(s.versions))
		if n.w.isWhole {
			merged = value.Newest(redisValues(s.versions)) // the handler's deletes stay until they are settled
		}
		if merged.ExpireAt(n.core.shared.time().UnixMilli()); !merged.Exists() {
			garbage++
		}
		siblings += min(len(s.versions)-1, 1)
	}
	return siblings, garbage
}

func (w *simWorld) checkEnd() {
	w.run(300 * time.Millisecond)
	w.await("the nodes agree", func() bool { return w.numWorking == 0 && w.isConverged() })
	for _, name := range w.toForget {
		w.asClient(w.nodes[0], func(c *simClient) { _ = c.n.engine.Forget(c.newCall(), name) }) // the members may have noticed after all
	}
	siblings, garbage := w.nodes[0].survey()
	w.counts["siblings"] += siblings
	w.counts["garbage"] += garbage
	w.await("the garbage is gone", func() bool {
		_, garbage := w.nodes[0].survey()
		return garbage == 0 && w.isConverged()
	})
	w.asClient(w.nodes[0], (*simClient).checkContents)
	for _, n := range w.nodes {
		w.asClient(n, func(c *simClient) {
			replies, _ := c.write(nil, readAccounts)
			w.check(promiseMerged, replies != nil, "%s cannot write after the faults", n.name)
			w.check(promiseExclusive, sumOfReplies(replies...) == 0, "the final balances are %v", replies)
		})
	}
	w.await("no request is left", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *simNode) bool {
			return n.core.home.bytes != 0 || n.core.shared.unsentBytes.Load() != 0 || len(n.core.forwarder.requests) > 0
		})
	})
}

// asClient returns once a new client has done something.
func (w *simWorld) asClient(n *simNode, do func(*simClient)) {
	isDone := false
	n.spawn(func(task *simTask) {
		do(&simClient{simTask: task})
		isDone = true
	})
	w.await("a client is done", func() bool { return isDone })
}

func (c *simClient) checkContents() {
	check := func(command string, want simRange) {
		got := sumOfReplies(c.read(command)...)
		c.w.check(promiseMerged, want.least <= got && got <= want.most, "%s returns %d, not %d to %d", command, got, want.least, want.most)
	}
	for _, key := range slices.Sorted(maps.Keys(c.w.counters)) {
		check("GET "+key, c.w.counters[key])
	}
	check("HGET tally n", c.w.tallied)
	for _, member := range slices.Sorted(maps.Keys(c.w.additions)) {
		added, removed := c.w.additions[member], c.w.removals[member]
		check("SISMEMBER "+member, simRange{added.least - removed.most, max(added.most-removed.least, 0)})
	}
}
