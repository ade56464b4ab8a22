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
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Joining after running alone.
//
// A node that starts without data and finds no peers serves anyway, as a standalone node. It cannot
// know whether a cluster exists elsewhere, so its tables, epochs and dots have only local meaning.
// If it later meets a cluster, the two catalogues cannot simply be merged. A table that it created
// would lose to a drop of long ago, and a drop that it made would remove a table that it has never
// seen.
//
// So a standalone node exchanges no data. Its hellos announce only its key count, it ignores most
// frames, and other nodes soon stop waiting for its acks. When nodes meet, joinRank decides who
// keeps its state: a cluster outranks a standalone node, and of two standalone nodes the one with
// more keys wins. The other one then:
//
//   - checks with a round trip that frames pass both ways, and restarts in place;
//   - moves its catalogue and tables aside into a replaySet, and syncs from a donor like any empty
//     node;
//   - replays the set before it serves again, like a client that has read nothing. Its values
//     become siblings of the cluster's, and tables and plugins that the cluster lacks are added.
//     Deletes and drops are not replayed. For three-way tables, see edit_copy.go.
//
// The replay set survives a crash: on disk it stays in its own volume until it has been replayed
// completely (disk_format.go).
//
// A node stops being standalone as soon as another node pulls from it. The two are then a cluster.

// stateKind classifies the data that a node has.
type stateKind int

const (
	// noState is that of a node that has just started empty.
	noState stateKind = iota
	// standaloneState is that of a standalone node.
	standaloneState
	// clusterState is that of a cluster member.
	clusterState
)

// joinRank orders nodes that meet. The one with the lower rank syncs from the other.
type joinRank struct {
	state stateKind
	// isPartial is boot.hasPartialCopy. Such a node outranks only those without a cluster's state.
	isPartial bool
	keys      uint64 // only for a standalone node
	name      string
	actor     clock.Actor
}

const (
	// maxFutileRestarts is how many times in a row a node restarts to rejoin, only to lose its
	// peers again, before it backs off.
	maxFutileRestarts = 3
	// futileRestartPause is the minimum time between such restarts from then on.
	futileRestartPause = time.Minute
	// standaloneGrace is how long writers wait for a newly found standalone node.
	standaloneGrace = 3 * time.Second
)

var errFutileRestarts = errors.New("other members keep appearing and disappearing: this node keeps serving its own data; check the network between them")

// outranks reports whether the node with rank r keeps its state, and the other joins it. Both nodes
// reach the same result.
func (r joinRank) outranks(other joinRank) bool {
	by := cmp.Compare(r.state, other.state)
	if by == 0 && r.isPartial != other.isPartial {
		return other.isPartial
	}
	if by == 0 && r.state == standaloneState {
		// By name, since the restart changes the actor.
		by = cmp.Or(cmp.Compare(r.keys, other.keys), strings.Compare(other.name, r.name))
	}
	return cmp.Or(by, other.actor.Compare(r.actor)) > 0
}

// joinRank returns this node's rank.
func (b *boot) joinRank() joinRank {
	s := joinRank{state: noState, name: b.shared.cfg.Name, actor: b.shared.cfg.Actor}
	switch {
	case b.standalone:
		s.state, s.keys = standaloneState, b.keys
	case !b.shared.store.catalogue.isBlank():
		s.state, s.isPartial = clusterState, b.hasPartialCopy()
	}
	return s
}

// awaits reports whether a write at level AckAll waits for p. Normally it does not if either node
// is standalone, since no data passes between them. But it does wait for a standalone peer that was
// found within standaloneGrace, which may be about to join, or have joined already.
func (b *boot) awaits(p *peer) bool {
	return !b.standalone && (!p.isStandalone() || b.now.Sub(p.standaloneSince) < standaloneGrace)
}

// recountKeys updates and returns the number of keys that a standalone node announces.
func (b *boot) recountKeys() uint64 {
	b.keys = 0
	for _, t := range b.shared.store.sortedTables() {
		b.keys += t.activity.totalKeys()
	}
	return b.keys
}

// isAcceptedWhenStandalone reports whether a standalone node handles this kind of frame. It gets
// the contents of the others by repair, once it has joined.
func isAcceptedWhenStandalone(kind frameKind) bool {
	return slices.Contains([]frameKind{frameHello, frameBye, frameBeat, framePing, framePull, frameAskRetirements, frameRetirements, frameRefused}, kind)
}

// isSendable reports whether this node may send a kind of frame. Peers take any other kind as a sign that a node is no
// longer standalone. If one asked for the history of a key, a starting member would copy its catalogue, with its drops.
// Its only chunks are refusals of pulls.
func (b *boot) isSendable(kind frameKind) bool {
	return !b.standalone || isAcceptedWhenStandalone(kind) || kind == frameChunk
}

// probeOutrankingPeers sends a harmless request to each peer that this standalone node must join.
// An answer proves that frames pass both ways.
func (b *boot) probeOutrankingPeers() {
	if !b.standalone || !b.ready {
		return
	}
	for _, p := range b.members.sorted {
		if b.isDonor(p) && b.now.Sub(p.askedRetirements) >= retirementsRetry {
			p.askedRetirements = b.now
			b.send(p.actor, LaneFast, b.shared.codec.frame(frameAskRetirements, askRetirementsFrame{}))
		}
	}
}

// onOutranked handles the answer to probeOutrankingPeers: it restarts this node so that it joins
// the peer.
func (b *boot) onOutranked(by *peer) {
	if b.ready && b.isDonor(by) && b.mayRestartToRejoin() {
		b.restartToRejoin("found " + by.hello.Name + ": this node will sync from the other members before it serves again, and then replay the writes that it accepted while standalone")
	}
}

// endStandalone makes this standalone node the first member of a cluster, because another node is
// pulling its data.
func (b *boot) endStandalone() {
	if b.standalone {
		b.standalone, b.nextHello = false, b.now
		b.members.publish()
	}
}

// mayRestartToRejoin reports whether this node may restart to sync from others. It backs off after
// several restarts that found the others gone.
func (b *boot) mayRestartToRejoin() bool {
	if b.stopped {
		return false
	}
	if b.futileRestarts < maxFutileRestarts || b.now.Sub(b.started) >= futileRestartPause {
		return true
	}
	if !b.warned {
		b.warned = true
		b.shared.report(Event{Kind: EventAlarm, Err: errFutileRestarts, Attrs: []slog.Attr{slog.Int("restarts", b.futileRestarts)}})
	}
	return false
}

// restartToRejoin ends this incarnation, so that the next one syncs from a ready member before it
// serves.
func (b *boot) restartToRejoin(reason string) {
	b.futileRestarts++
	b.retirement.reincarnate(reason)
}

const (
	// replayKeys and replayBytes bound what one step replays.
	replayKeys  = 4096
	replayBytes = 4 << 20
)

// replaySet is the data that a node accepted while it was standalone. It is replayed like the
// writes of a client that has read nothing: values become siblings of the cluster's, missing tables
// and modules are added, and in everything else the cluster's records win.
type replaySet struct {
	catalogue *replica.Replica
	facts     *catalogue.Facts
	tables    []*table // not yet started, sorted by name
	replayVolume
	isPersistent bool // whether it has a volume on disk
	skip         int  // persistent keys that an earlier process has replayed
	// onDisk marks the partitions that are complete on disk, so that a later process finds them.
	onDisk map[*partition]bool

	current *table       // the table that is being replayed
	parts   []*partition // remaining partitions of the current table
	keys    []string     // remaining keys of parts[0]
	written int
	// own is the identity of the standalone node, and cluster that of the cluster.
	own, cluster catalogue.Identity
	// clusterAncestors is the cluster's record before the replay added its own tables. It is zero in a later process.
	clusterAncestors catalogue.Ancestors
}

// setAside moves the catalogue and all tables into a replay set, and leaves the store empty.
func (s *store) setAside() *replaySet {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &replaySet{facts: s.facts, tables: s.sortedTablesLocked(), onDisk: map[*partition]bool{}}
	s.facts = catalogue.NewFacts()
	s.memory.data.Add(-s.marks.Bytes())
	s.marks.Reset()
	s.notePluginsChanged()
	s.facts.Version, s.facts.Judging, s.facts.Modules = l.facts.Version+1, l.facts.Judging+1, l.facts.Modules+1
	for _, t := range l.tables {
		for _, p := range t.parts {
			l.onDisk[p] = t.isPersistent && !p.isPartial.Load()
			s.backlog.release(p.abandon())
		}
		s.closeLocked(t)
	}
	for id := range s.staged {
		s.discardStagedLocked(id)
	}
	s.hasStagings.Store(false)
	s.alignCachesLocked()
	l.catalogue = s.catalogue.replace(newCatalogue(s.self))
	s.setRetired(nil)
	s.takeToSend()
	s.catalogue.hasOutgoing.Store(false)
	return l
}

// setAsideForReplay turns this standalone node into an empty one that joins a cluster. Its data
// becomes a replay set.
func (c *Core) setAsideForReplay() {
	c.repair.forgetTransfers(func(*transfer) bool { return true })
	volume, isPersistent := c.persister.nextVolume()
	aside := c.shared.store.setAside()
	aside.replayVolume, aside.isPersistent = volume, isPersistent
	c.boot.toReplay = append(c.boot.toReplay, aside)
	c.boot.standalone, c.boot.hasReplicas, c.boot.pulled, c.boot.retirementsKnownUntil = false, false, newBoot().pulled, newBoot().retirementsKnownUntil
	c.boot.needsFirstSync = true
	c.retirement, c.handlers, c.localsToPrune = newRetirement(), map[string]catalogue.Handler{}, nil
	c.conflicts = newConflictManager()
	c.wire()
	c.audit.reset()
	c.didSetAside = true
}

// replay replays a bounded amount, and reports whether nothing is left.
func (b *boot) replay() (done bool) {
	for keys, bytes := replayKeys, replayBytes; len(b.toReplay) > 0 && keys > 0 && bytes > 0; keys-- {
		l := b.toReplay[0]
		if size, more := b.replayNext(l); more {
			bytes -= size
			continue
		}
		b.noteReplay(l)
		b.toReplay = b.toReplay[1:]
		b.shared.report(Event{Kind: EventWritesReplayed, Attrs: []slog.Attr{slog.Int("keys", l.written)}})
	}
	return len(b.toReplay) == 0
}

// continueReplay continues a replay in progress, and reports whether another step is needed.
func (b *boot) continueReplay() (more bool) {
	if !b.replaying || b.stopped {
		return false
	}
	b.replaying = false
	b.advance()
	return b.replaying
}

// replayNext advances the replay by one item, and returns the bytes written. more is false when the
// set is exhausted.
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
		l.current, l.parts, l.tables = l.tables[0], l.tables[0].parts[:], l.tables[1:]
		b.compareIdentities(l)
	default:
		return 0, false
	}
	return size, true
}

// needsReplay reports whether the next key has yet to be replayed, and counts it. A count is enough
// to resume after a crash, since the keys come in the same order.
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

// replayKey writes the versions of a key as siblings of the current ones.
func (b *boot) replayKey(l *replaySet, from *partition, key string) (size int) {
	t, err := b.shared.store.table(from.id.Table)
	if err != nil {
		return 0 // another member has just dropped the table
	}
	versions := b.shared.unexpired(t, convertVersions(b.replayedVersions(l, from, key), l.facts.Tables[t.name].Options, t.options))
	versions = withReplayedMetadata(l, versions)
	p := t.partition(key)
	again := replica.Reissued{Key: key}
	edits, areEdits := b.replayedEdits(l, t, from, key, versions)
	if areEdits {
		again.Dots, areEdits = b.replayEdits(l, t, key, edits)
	}
	if !areEdits {
		p.update(func(r *replica.Replica) {
			for i, v := range versions {
				versions[i] = v.WithAuthor(v.Author().WithProvenance(b.shared.provenanceOfCopyLocked(t, key)))
			}
			if again.Dots = append(again.Dots, r.Bring(key, versions)...); !t.isReplicated() {
				dropReplicationState(r)
			}
		})
	}
	l.written++
	if len(again.Dots) > 0 {
		b.retirement.sendReissued(p, []replica.Reissued{again})
	}
	for _, v := range versions {
		size += len(v.Value)
	}
	return size + len(key)
}

// replayCatalogue writes the tables, modules and handlers that the cluster lacks.
func (b *boot) replayCatalogue(l *replaySet) {
	there := map[string]bool{}
	for _, t := range b.shared.store.sortedTables() {
		there[t.name] = true
	}
	b.replayPlugins(l)
	b.replayLineage(l)
	for _, t := range l.tables {
		hasKeys := slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
		_, events, err := b.shared.createRecord(t.name, func(held []replica.Version) ([]byte, error) {
			return b.shared.carriedCreation(held, t.options, hasKeys)
		})
		if !errors.Is(err, errUnchanged) {
			b.shared.reportWritten(events, err)
		}
		if now, err := b.shared.store.table(t.name); err == nil && t.hasTypedValues() && !now.hasTypedValues() {
			b.shared.report(Event{Kind: EventAlarm, Table: t.name, Err: errRedisStripped})
		}
		if !there[t.name] {
			b.replayHandlers(l, t)
		}
		b.replayIndexes(l, t)
		b.replayMarks(l, t, there[t.name])
	}
}

// replayPlugins writes the modules, plugins and markers that the cluster lacks.
func (b *boot) replayPlugins(l *replaySet) {
	for _, prefix := range []string{catalogue.KeyModule, catalogue.KeyPlugin, catalogue.KeyMarker} {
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

// replayHandlers restores a table's handler and shadow.
func (b *boot) replayHandlers(l *replaySet, was *table) {
	t, err := b.shared.store.table(was.name)
	if err != nil {
		return
	}
	write := func(key string, record any) {
		b.replayRecord(key, func([]replica.Version) ([]byte, error) { return b.shared.codec.Encode(record), nil })
	}
	if e, ok := l.facts.Handlers[was.name]; ok && e.Active.TableEpoch == was.epoch {
		write(catalogue.KeyHandler+t.name, e.At(t.epoch))
	}
	if w, ok := l.facts.Shadows[was.name]; ok && w.TableEpoch == was.epoch {
		w.TableEpoch = t.epoch
		write(catalogue.KeyShadow+t.name, w)
	}
}

// replayRecord writes the catalogue record that decide returns.
func (b *boot) replayRecord(key string, decide decision) {
	_, events, err := b.shared.decideCatalogue(key, b.shared.stamp(), decide)
	if !errors.Is(err, errUnchanged) {
		b.shared.reportWritten(events, err)
	}
}
