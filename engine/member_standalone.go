package engine

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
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

const (
	// replayKeys and replayBytes bound what one step writes of a luggage.
	replayKeys  = 4096
	replayBytes = 4 << 20
)

var errStripped = errors.New("members of an earlier release know neither expiry nor order home: what this node was given alone stays without these; " +
	"upgrade them, and give them again with 'kvnode table alter' and 'kvnode expire'")

// replaySet is what a loner was given before it joined others. It is written like what clients write who have seen nothing of what the others have: values stand
// beside theirs, tables and modules that they do not have are added, and everything else that they have decided holds.
type replaySet struct {
	catalogue *replica.Replica
	facts     *catalogue.Facts
	tables    []*table // by name; those that are written are gone
	replayVolume
	isPersistent bool // it is on disc
	skip         int  // how many of the keys on disc an earlier process has written
	// onDisk are the partitions that a later process finds whole.
	onDisk map[*partition]bool

	parts   []*partition // of the first table that are left
	keys    []string     // of the first of these that are left
	written int
	// isStripped says that something was left out which the others would not understand.
	isStripped bool
}

// setAside takes everything out of the space.
func (s *store) setAside() *replaySet {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &replaySet{facts: s.facts, tables: s.sortedTablesLocked(), onDisk: map[*partition]bool{}}
	s.facts = catalogue.NewFacts()
	s.facts.Version, s.facts.Judging, s.facts.Modules = l.facts.Version+1, l.facts.Judging+1, l.facts.Modules+1
	for _, t := range l.tables {
		for _, p := range t.parts {
			l.onDisk[p] = t.isPersistent && !p.isPartial.Load()
			s.backlog.release(p.abandon())
		}
		s.closeLocked(t)
	}
	l.catalogue = s.catalogue.replace(newCatalogue(s.self))
	s.setRetired(nil)
	s.takeToSend()
	s.catalogue.hasOutgoing.Store(false)
	return l
}

// setAsideForReplay makes this loner a node that joins others with empty memory, and with what it was given until now as its luggage.
func (c *Core) setAsideForReplay() {
	c.repair.forgetTransfers(func(*transfer) bool { return true })
	volume, isPersistent := c.persister.nextVolume()
	aside := c.store.setAside()
	aside.replayVolume, aside.isPersistent = volume, isPersistent
	c.boot.toReplay = append(c.boot.toReplay, aside)
	c.boot.standalone, c.boot.hasReplicas, c.boot.pulled, c.boot.retirementsKnownUntil = false, false, newBoot().pulled, newBoot().retirementsKnownUntil
	c.retirement, c.handlers, c.localsToPrune = newRetirement(), map[string]catalogue.Handler{}, nil
	c.conflicts = newConflictManager()
	c.wire()
	c.audit.reset()
	c.didSetAside = true
}

// replay writes some of the luggage, and says whether there is none left.
func (b *boot) replay() (done bool) {
	for keys, bytes := replayKeys, replayBytes; len(b.toReplay) > 0 && keys > 0 && bytes > 0; keys-- {
		l := b.toReplay[0]
		if size, more := b.replayNext(l); more {
			bytes -= size
			continue
		}
		b.toReplay = b.toReplay[1:]
		if l.isStripped {
			b.report(Event{Kind: EventAlarm, Err: errStripped})
		}
		b.report(Event{Kind: EventWritesReplayed, Attrs: []slog.Attr{slog.Int("keys", l.written)}})
	}
	return len(b.toReplay) == 0
}

// continueReplay goes on with the luggage in the next step, if there is some to write.
func (b *boot) continueReplay() (more bool) {
	if !b.replaying || b.stopped {
		return false
	}
	b.replaying = false
	b.advance()
	return b.replaying
}

// replayNext writes one thing of a luggage, and returns its size.
func (b *boot) replayNext(l *replaySet) (size int, more bool) {
	switch {
	case !l.Opened:
		l.Opened = true
		b.replayCatalogue(l)
	case len(l.keys) > 0:
		if l.needsReplay() {
			size = b.replayKey(l, l.parts[0], l.keys[0])
		}
		if l.keys = l.keys[1:]; len(l.keys) == 0 {
			l.parts = l.parts[1:]
		}
	case len(l.parts) > 0:
		l.parts[0].view(func(r *replica.Replica) { l.keys = r.Keys("", math.MaxInt) })
		if len(l.keys) == 0 {
			l.parts = l.parts[1:]
		}
	case len(l.tables) > 0:
		l.parts, l.tables = l.tables[0].parts[:], l.tables[1:]
	default:
		return 0, false
	}
	return size, true
}

// needsReplay says whether the next key is still to be written, and counts it: their order is the same after a start from disc.
func (l *replaySet) needsReplay() bool {
	if !l.onDisk[l.parts[0]] {
		return true
	}
	if l.skip > 0 {
		l.skip--
		return false
	}
	l.Written++
	return true
}

// replayKey writes the versions of a key beside those that stand.
func (b *boot) replayKey(l *replaySet, from *partition, key string) (size int) {
	t, err := b.store.table(from.id.Table)
	if err != nil {
		return 0 // dropped by others in this moment
	}
	versions := b.downgraded(l, from.versions(key))
	p := t.partition(key)
	again := replica.Reissued{Key: key}
	p.update(func(r *replica.Replica) {
		if again.Dots = r.Bring(key, versions); t.options.Local {
			dropReplicationState(r)
		}
	})
	l.written++
	if len(again.Dots) > 0 {
		b.retirement.sendReissued(p, []replica.Reissued{again})
	}
	for _, v := range versions {
		size += len(v.Value)
	}
	return size + len(key)
}

// downgraded returns the versions of a key that has not ended, without their moments where some member could not read these.
func (b *boot) downgraded(l *replaySet, versions []replica.Version) []replica.Version {
	if !slices.ContainsFunc(versions, func(v replica.Version) bool { return !v.Ends.IsNever() }) {
		return versions
	}
	if versions = slices.Clone(b.unexpired(versions)); b.members.leastRelease() < releaseFour {
		for i := range versions {
			versions[i].Ends, l.isStripped = replica.Instant{}, true
		}
	}
	return versions
}

// replayCatalogue writes the tables, the modules and the handlers that the others do not have.
func (b *boot) replayCatalogue(l *replaySet) {
	there := map[string]bool{}
	for _, t := range b.store.sortedTables() {
		there[t.name] = true
	}
	b.replayPlugins(l)
	for _, t := range l.tables {
		o := t.options
		if (o.Order != "" || o.TTL != "") && b.members.leastRelease() < releaseFour {
			o.Order, o.TTL, l.isStripped = "", "", true
		}
		hasKeys := slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
		_, events, err := b.createRecord(t.name, func(held []replica.Version) ([]byte, error) { return b.carriedCreation(held, o, hasKeys) })
		if !errors.Is(err, errUnchanged) {
			b.reportWritten(events, err)
		}
		if !there[t.name] {
			b.replayHandlers(l, t)
		}
	}
}

// replayPlugins writes the modules and plugins that the others do not have.
func (b *boot) replayPlugins(l *replaySet) {
	for _, prefix := range []string{catalogue.KeyModule, catalogue.KeyPlugin} {
		for key, versions := range l.catalogue.Prefix(prefix) {
			b.replayRecord(key, func(held []replica.Version) ([]byte, error) {
				if len(held) > 0 {
					return nil, errUnchanged
				}
				return versions[len(versions)-1].Value, nil
			})
		}
	}
}

// replayHandlers activates for a table what was activated for it, the shadow too.
func (b *boot) replayHandlers(l *replaySet, was *table) {
	t, err := b.store.table(was.name)
	if err != nil {
		return
	}
	write := func(key string, record any) {
		b.replayRecord(key, func([]replica.Version) ([]byte, error) { return b.codec.Encode(record), nil })
	}
	if e, ok := l.facts.Handlers[was.name]; ok && e.Active.TableEpoch == was.epoch {
		write(catalogue.KeyHandler+t.name, e.At(t.epoch))
	}
	if w, ok := l.facts.Shadows[was.name]; ok && w.TableEpoch == was.epoch {
		w.TableEpoch = t.epoch
		write(catalogue.KeyShadow+t.name, w)
	}
}

// replayRecord writes a record of the catalogue as decide says.
func (b *boot) replayRecord(key string, decide decision) {
	_, events, err := b.decideCatalogue(key, b.stamp(), decide)
	if !errors.Is(err, errUnchanged) {
		b.reportWritten(events, err)
	}
}
