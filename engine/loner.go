package engine

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// A node that starts with empty memory and finds nobody serves alone. It cannot know whether others have everything that it lacks, so it is a loner: as long as
// nobody has taken anything from it, its tables, epochs and dots mean something to itself alone. When it finds a node that remembers more, it restarts, sets
// aside what it was given (see luggage), takes everything from that one like any node that joins, and writes what it had set aside anew before it serves
// again. Were the two catalogues joined instead, a table that was created alone would lose to a drop of long ago, and a drop made alone would take a
// table that the loner has never seen. Once another node takes something from a loner, the two are a cluster.

// stateKind is what a node remembers.
type stateKind int

const (
	// noState is that of a node that has just started.
	noState stateKind = iota
	// standaloneState is that of a loner.
	standaloneState
	// clusterState is that of a cluster.
	clusterState
)

// joinRank orders nodes that find each other by who has to take everything from whom.
type joinRank struct {
	state stateKind
	keys  uint64 // of a loner
	name  string
	actor clock.Actor
}

// standaloneDigest stands in the hello of a loner in place of its tables, with the number of its keys as the epoch. No table has such a name, so that who does not know
// the mark finds nothing to compare (see releaseDigest).
const standaloneDigest = "/alone"

const (
	// maxFutileRestarts is how many times in a row a node restarts to take everything from others, and finds nobody to take it from, before it pauses.
	maxFutileRestarts = 3
	// futileRestartPause is the least time between two such restarts from then on.
	futileRestartPause = time.Minute
	// standaloneGrace is how long others wait for a loner that they have found.
	standaloneGrace = 3 * time.Second
)

var errFutileRestarts = errors.New("other members are found and lost again: the node serves what it has meanwhile; check the network between them")

// outranks says whether a node that finds the other one keeps its place, and the other one joins it. The order does not depend on who asks.
func (r joinRank) outranks(other joinRank) bool {
	by := cmp.Compare(r.state, other.state)
	if by == 0 && r.state == standaloneState {
		by = cmp.Or(cmp.Compare(r.keys, other.keys), strings.Compare(other.name, r.name)) // the actor is another one after the restart
	}
	return cmp.Or(by, other.actor.Compare(r.actor)) > 0
}

// joinRank is this node's place.
func (b *boot) joinRank() joinRank {
	s := joinRank{state: noState, name: b.cfg.Name, actor: b.cfg.Actor}
	switch {
	case b.standalone:
		s.state, s.keys = standaloneState, b.keys
	case !b.store.catalogue.isBlank():
		s.state = clusterState
	}
	return s
}

// joinRank is a member's place, as it says.
func (p *peer) joinRank() joinRank {
	s := joinRank{state: clusterState, name: p.hello.Name, actor: p.actor}
	if i := slices.IndexFunc(p.hello.Tables, func(t tableDigest) bool { return t.Table == standaloneDigest }); i >= 0 {
		s.state, s.keys = standaloneState, p.hello.Tables[i].Epoch
	} else if len(p.hello.Tables) == 0 || p.hello.Tables[0].Clocks == (clock.Clock{}).Hash() {
		s.state = noState // the catalogue comes first
	}
	return s
}

// noteStandalone remembers since when a member says that it is a loner.
func (p *peer) noteStandalone(now time.Time) {
	if p.joinRank().state != standaloneState {
		p.standaloneSince = time.Time{}
	} else if p.standaloneSince.IsZero() {
		p.standaloneSince = now
	}
}

func (p *peer) isStandalone() bool { return !p.standaloneSince.IsZero() }

// awaits says whether a write at level all waits for a connected member. Nothing travels between a loner and others. One that has just been found may be none any
// more, or is about to join.
func (b *boot) awaits(p *peer) bool {
	return !b.standalone && (!p.isStandalone() || b.now.Sub(p.standaloneSince) < standaloneGrace)
}

// helloDigests are the tables that a hello names: a loner has none that others should compare.
func (b *boot) helloDigests() []tableDigest {
	if !b.standalone {
		return b.withLag(b.withHorizon(b.digests()))
	}
	b.keys = 0
	for _, t := range b.store.sortedTables() {
		for _, p := range t.parts {
			b.keys += uint64(p.numKeys())
		}
	}
	return []tableDigest{{Table: standaloneDigest, Epoch: b.keys}}
}

// isAcceptedWhenStandalone says whether a loner takes a kind of frame. Whatever else comes, it takes once it has joined.
func isAcceptedWhenStandalone(kind frameKind) bool {
	return slices.Contains([]frameKind{frameHello, frameBye, frameBeat, framePull, frameAskRetirements, frameRetirements, frameRefused}, kind)
}

// probeOutrankingPeers asks the nodes that this loner has to join something that it does not need to know: the answer shows that frames pass both ways.
func (b *boot) probeOutrankingPeers() {
	if !b.standalone || !b.ready {
		return
	}
	for _, p := range b.members.sorted {
		if b.isDonor(p) && b.now.Sub(p.askedRetirements) >= retirementsRetry {
			p.askedRetirements = b.now
			b.send(p.actor, LaneFast, b.codec.frame(frameAskRetirements, askRetirementsFrame{}))
		}
	}
}

// onOutranked ends the time alone when a node answers that this loner has to join.
func (b *boot) onOutranked(by *peer) {
	if b.ready && b.isDonor(by) && b.mayRestartToRejoin() {
		b.restartToRejoin("found " + by.hello.Name + ": the node takes everything from the others before it serves again, and adds what it was given while it was alone")
	}
}

// endStandalone makes this loner the first node of a cluster: somebody takes what it has.
func (b *boot) endStandalone() {
	if b.standalone {
		b.standalone, b.nextHello = false, b.now
		b.members.publish()
	}
}

// mayRestartToRejoin says whether this node may restart to take everything from others. When it has done so again and again, and they were gone each time, it waits.
func (b *boot) mayRestartToRejoin() bool {
	if b.stopped {
		return false
	}
	if b.futileRestarts < maxFutileRestarts || b.now.Sub(b.started) >= futileRestartPause {
		return true
	}
	if !b.warned {
		b.warned = true
		b.report(Event{Kind: EventAlarm, Err: errFutileRestarts, Attrs: []slog.Attr{slog.Int("restarts", b.futileRestarts)}})
	}
	return false
}

// restartToRejoin ends this incarnation, so that the next one takes everything from a ready member before it serves.
func (b *boot) restartToRejoin(reason string) {
	b.futileRestarts++
	b.retirement.reincarnate(reason)
}
