package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/dropped"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// A drop removes only the tables that its node knew of.
//
// Epochs count the drops of a name, starting from 1 in every cluster, and the highest epoch wins.
// So a drop can meet a table that was created independently under the same name: on the other side
// of a network split, or in a cluster that was rebuilt from a backup. That table has the lower
// epoch, but must survive.
//
// Detection. A drop overwrites the creation records that its node has, so a creation that it did
// not know of remains as a sibling. But so does a known creation that some node has meanwhile
// rewritten under another actor (see takeOverRecords). To tell the two apart, a creation is
// identified by its timestamp, which rewriting preserves, and a drop leaves one tombstone with the
// timestamp of each creation that it removed. The tombstones are siblings under the table's own
// key, so they always arrive together with the drop.
//
// Migration. If the creation of one of its open tables has survived, a node moves that table to the
// winning epoch. There it merges with any other table of that name, as independently created tables
// always do. Epochs never decrease.
// An actor may have used the same counters in both epochs, so the move renames
// all actors. Every node computes the same names, so replicas that move at different times still
// merge exactly, and a node that moves late resurrects nothing that was overwritten or deleted.
// That includes the writes of retired actors, which its clock covers again under their new names, because a
// forgotten member may have moved them.

// maxRemoved bounds the tombstones that a drop leaves for earlier records of the name.
const maxRemoved = 32

var errUnseenDrop = errors.New("a node that did not know this table has dropped or replaced one of the same name: " +
	"this table is kept, and merged with any replacement; check its keys and options, or drop it again")

// errWatchMoved ends the watches of a table that continues in another epoch.
var errWatchMoved = reword.As("the table was restored, or merged with another one of its name: watch it again from the start", kv.ErrNoTable)

// Moved reports that a table continues in a later epoch, because the drop that ended its epoch did
// not know of it.
type Moved struct {
	Table    string
	From, To uint64
}

// Actor returns the name that an actor's mutations have after the move. Two moves in a row give the
// same name as one move from the first epoch to the last.
func (m Moved) Actor(a clock.Actor) clock.Actor {
	id := a.Bytes()
	for _, epoch := range []uint64{m.From, m.To} {
		for i, b := range hash128(binary.BigEndian.AppendUint64([]byte(m.Table), epoch)) {
			id[i] ^= b
		}
	}
	return clock.ActorFrom(id)
}

// creation identifies one record that creates a table.
type creation struct {
	stamp clock.Timestamp
	actor clock.Actor
}

func creationsIn(c record.Codec, versions []replica.Version) (out []creation) {
	for _, v := range versions {
		if t, err := record.Decode[catalogue.Table](c, v.Value); err == nil && t.Live {
			out = append(out, creation{v.Stamp, v.Dot.Actor})
		}
	}
	return out
}

// createRecord adds the record that decide returns as a sibling of the table's other records.
// Overwriting them could hide a surviving creation before its table has been moved.
func (sh *sharedState) createRecord(name string, decide decision) (clock.Dot, []Event, error) {
	return sh.createRecordWith(name, nil, decide)
}

// createRecordWith is createRecord, and also activates a handler unless that is nil. Both records are
// written under one lock, so that nobody finds the table without its handler.
func (sh *sharedState) createRecordWith(name string, handler *catalogue.Handler, decide decision) (dot clock.Dot, events []Event, err error) {
	key, now := catalogue.KeyTable+name, sh.stamp()
	keys := []string{key}
	if handler != nil {
		keys = append(keys, catalogue.KeyHandler+name)
	}
	events, err = sh.changeCatalogue(keys, func(r *replica.Replica) error {
		value, err := decide(replica.Canonical(r.Get(key)))
		if err == nil && handler != nil {
			created, _ := decode[catalogue.Table](sh.codec, value) // just encoded
			first := catalogue.Handlers{}.Then(*handler).At(created.Epoch)
			_, err = r.Write(replica.Write{Key: keys[1], Value: sh.codec.Encode(first), Now: now})
		}
		if err == nil {
			dot = r.AddSibling(key, replica.Version{Stamp: creationStamp(r, now), Value: value})
		}
		return err
	})
	return dot, events, err
}

// creationStamp returns the timestamp that identifies a new creation in the catalogue r. Its logical part
// distinguishes creations within one millisecond, on any node.
func creationStamp(r *replica.Replica, now clock.Timestamp) clock.Timestamp {
	id := r.Self().Bytes()
	return now | clock.Timestamp(uint16(xxh3.Hash(id[:])+r.Entry(r.Self()).Max()))
}

// carriedCreation returns the record to replay for a table that this node created while it was
// standalone. If the cluster has a table of that name, the cluster's options apply. If there are
// keys to replay, a new creation record is written even then, so that they survive a drop of the
// cluster's table that may be in flight. An owned table becomes an ordinary one before it gets the
// keys of an ordinary table.
func (sh *sharedState) carriedCreation(held []replica.Version, o kv.TableOptions, hasKeys bool) ([]byte, error) {
	if fact, _ := catalogue.TableOf(sh.codec.Codec, held); fact.Live && hasKeys {
		if kinds.Has(fact.Options, kinds.OwnedKeys) && !kinds.Has(o, kinds.OwnedKeys) {
			fact.Epoch, fact.Options = firstEpochFrom(fact.Epoch, o), o
		}
		fact.Options = catalogue.WithContentOf(fact.Options, o)
		return sh.codec.Encode(fact.Table), nil
	}
	return sh.creation(held, o)
}

// dropRecord overwrites all records of a table with the tombstone that decide returns. Beside it, it
// adds one tombstone with the timestamp of each creation that this or an earlier drop has removed, and
// the records that say what the drops have seen.
func (sh *sharedState) dropRecord(name string, decide decision) (dot clock.Dot, events []Event, err error) {
	key, now, described := catalogue.KeyTable+name, sh.stamp(), sh.describeDrop(name)
	events, err = sh.changeCatalogue([]string{key}, func(r *replica.Replica) error {
		held := replica.Canonical(r.Get(key))
		tombstone, err := decide(held)
		if err != nil {
			return err
		}
		removed := removedIn(sh.codec.Codec, held, 0)
		for _, c := range creationsIn(sh.codec.Codec, held) {
			removed = append(removed, c.stamp)
		}
		done, err := r.Write(replica.Write{Key: key, Value: tombstone, Now: now})
		if err != nil {
			return err
		}
		dot = done.Dot
		for _, stamp := range removed[max(0, len(removed)-maxRemoved):] {
			dot = r.AddSibling(key, replica.Version{Stamp: stamp, Value: tombstone})
		}
		for _, v := range sh.dropRecords(held, described, now) {
			dot = r.AddSibling(key, v)
		}
		return nil
	})
	return dot, events, err
}

// removedIn returns the timestamps of the tombstones among a table's records whose epoch is later
// than the given one.
func removedIn(c record.Codec, versions []replica.Version, after uint64) (all []clock.Timestamp) {
	for _, v := range versions {
		t, err := record.Decode[catalogue.Table](c, v.Value)
		if err == nil && !t.Live && t.Epoch > after && !slices.Contains(all, v.Stamp) {
			all = append(all, v.Stamp)
		}
	}
	return all
}

// survivor is an open table whose epoch was ended by a drop that did not know of it.
type survivor struct {
	table *table

	// to and toOptions are the epoch and the options with which it continues, and cause says why.
	to        uint64
	toOptions kv.TableOptions
	cause     error

	created  clock.Timestamp
	handlers *catalogue.Handlers
	shadow   *catalogue.Handler
}

// newSurvivor returns how a table continues after the record next has won. If only one of the two
// is owned, the options of the other apply; see api_owned.go.
func newSurvivor(t *table, created clock.Timestamp, next catalogue.Table) survivor {
	s := survivor{table: t, toOptions: t.options, cause: errUnseenDrop, created: created}
	if next.Live && t.hasOwnedKeys() != kinds.Has(next.Options, kinds.OwnedKeys) {
		if s.cause = errOwnedClash; t.hasOwnedKeys() {
			s.toOptions = next.Options
		}
	}
	s.to = firstEpochFrom(next.Epoch, s.toOptions)
	return s
}

// learnTableLocked applies a change of a table's record: it opens, closes or migrates the table.
func (s *store) learnTableLocked(name string) (events []Event) {
	key := catalogue.KeyTable + name
	versions := replica.Canonical(s.catalogue.versions(key)) // read once: the record may change meanwhile
	var handler catalogue.Handler
	if t := s.tables[name]; t != nil { // the facts are about to describe its successor
		handler, _ = s.facts.Handler(name, t.epoch, t.options.Handler)
	}
	old, survives := s.survivorLocked(name, versions)
	if survives {
		if v := s.recreateLocked(old); !slices.ContainsFunc(versions, v.Equals) {
			versions = replica.Canonical(append(versions, v))
		}
	}
	s.creations[name] = creationsIn(s.codec, versions)
	s.relearned = append(s.relearned, name)
	if _, differ := s.facts.Learn(key, versions); differ {
		events = append(events, optionsDiffer(name, s.facts.Tables[name]))
		events = append(events, s.contentClashLocked(name, versions)...)
	}
	if survives {
		s.closeLocked(old.table)
	}
	before := s.tables[name]
	events = append(events, s.alignLocked(name)...)
	if before != nil && before.parts[0].isClosed.Load() {
		s.noteDroppedLocked(before, handler, versions)
	}
	if now := s.tables[name]; now != nil && (before == nil || before.epoch != now.epoch) {
		s.expectRestoredLocked(name, versions)
	}
	if survives {
		events = append(events, s.moveSurvivorLocked(old, versions)...)
	}
	return events
}

// moveSurvivorLocked moves a table to its new epoch, and raises an alarm unless a restore has asked for that.
func (s *store) moveSurvivorLocked(old survivor, versions []replica.Version) (events []Event) {
	m, err := s.moveLocked(old.table, s.tables[old.table.name])
	if err != nil {
		events = append(events, Event{Kind: EventAlarm, Table: m.Table, Err: err})
	}
	if r, _, isRestored := catalogue.RestoreOf(s.codec, versions, m.To); isRestored && !r.Replaces && errors.Is(old.cause, errUnseenDrop) {
		return events
	}
	attrs := []slog.Attr{slog.Uint64("from epoch", m.From), slog.Uint64("to epoch", m.To)}
	return append(events, Event{Kind: EventAlarm, Table: m.Table, Err: old.cause, Attrs: attrs})
}

// survivorLocked returns the open table if a later epoch has won although one of the table's
// creations was not dropped.
func (s *store) survivorLocked(name string, versions []replica.Version) (_ survivor, survives bool) {
	t, isOpen := s.tables[name]
	next, _ := catalogue.TableOf(s.codec, versions)
	if !isOpen || next.Epoch <= t.epoch {
		return survivor{}, false
	}
	removed := removedIn(s.codec, versions, t.epoch)
	for _, c := range creationsIn(s.codec, versions) {
		isOurs := slices.ContainsFunc(s.creations[name], func(own creation) bool { return own.stamp == c.stamp })
		retirement, _ := s.facts.Seal(c.actor) // all that a retired actor wrote has been overwritten
		if isOurs && !retirement.Retired && !slices.Contains(removed, c.stamp) {
			return s.withHandlersLocked(newSurvivor(t, c.stamp, next.Table)), true
		}
	}
	return survivor{}, false
}

// withHandlersLocked adds the table's handlers and shadow to t. It takes them from the facts where
// it can, because those still show the state before the drop. The records may already include the
// handlers of the dropped table, which can have the same epoch.
func (s *store) withHandlersLocked(t survivor) survivor {
	h, has := s.facts.Handlers[t.table.name]
	if h.Active.TableEpoch > t.table.epoch {
		h, has = catalogue.HandlersOf(s.codec, s.catalogue.versions(catalogue.KeyHandler+t.table.name), t.table.epoch)
	}
	if has && h.Active.TableEpoch == t.table.epoch {
		t.handlers = new(h.At(t.to))
	}
	if w, has := s.facts.Shadows[t.table.name]; has && w.TableEpoch == t.table.epoch {
		w.TableEpoch = t.to
		t.shadow = &w
	}
	return t
}

// recreateLocked adds the records of a table for its new epoch, and returns the new version of its
// own record.
func (s *store) recreateLocked(t survivor) replica.Version {
	if t.handlers != nil {
		s.addRecordLocked(catalogue.KeyHandler+t.table.name, t.created, *t.handlers)
	}
	if t.shadow != nil {
		s.addRecordLocked(catalogue.KeyShadow+t.table.name, t.created, *t.shadow)
	}
	for _, x := range t.table.indexes() {
		s.addRecordLocked(catalogue.KeyOfIndex(t.table.name, x.Field), t.created, x.fact().Record(t.to))
	}
	rec := catalogue.Table{Epoch: t.to, Live: true, Options: t.toOptions}
	v := replica.Version{Dot: clock.Dot{Actor: s.self}, Stamp: t.created, Value: s.codec.Encode(rec)}
	s.catalogue.update(func(r *replica.Replica) { r.Bring(catalogue.KeyTable+t.table.name, []replica.Version{v}) })
	s.markToSend(s.catalogue)
	return v
}

// addRecordLocked adds a record as a sibling of the key's existing versions.
func (s *store) addRecordLocked(key string, stamp clock.Timestamp, rec any) {
	s.catalogue.update(func(r *replica.Replica) {
		r.Bring(key, []replica.Version{{Stamp: stamp, Value: s.codec.Encode(rec)}})
	})
	s.facts.Learn(key, replica.Canonical(s.catalogue.versions(key)))
}

// moveLocked fills a newly opened table with the replicas of its earlier epoch. The next disk batch
// writes them in full, together with the catalogue. If a restore has filled the table, they are merged in.
func (s *store) moveLocked(from, to *table) (m Moved, err error) {
	m = Moved{Table: from.name, From: from.epoch, To: to.epoch}
	for i, p := range from.parts {
		var renamed *replica.Replica
		spilled := s.newSpilledMove(from, to, i)
		p.update(func(r *replica.Replica) {
			p.isMoved = true
			renamed = spilled.renamed(r, replicaOptions(to.options), m)
		})
		s.coverRetiredLocked(renamed, p.id, m)
		if from.isPersistent {
			p.leavingDisk.Store(1) // writes in progress wait for that batch
		}
		if to.parts[i].isBlank() {
			renamed.Listen(to.parts[i].listener)
			to.parts[i].replace(renamed)
			spilled.finish()
		} else {
			to.parts[i].update(func(r *replica.Replica) { err = errors.Join(err, r.Absorb(renamed)) })
		}
		if !to.isReplicated() {
			to.parts[i].update(dropReplicationState) // a local table has nothing to replicate
		}
	}
	s.moved = append(s.moved, m)
	return m, err
}

// coverRetiredLocked gives a moved replica the mutations that retired actors have made in its former partition. It
// reads each version of their records, because that of a side which has moved the table earlier lacks the partition.
func (s *store) coverRetiredLocked(moved *replica.Replica, from catalogue.PartitionID, m Moved) {
	for a := range *s.retired.Load() {
		for _, v := range s.catalogue.versions(catalogue.KeyRetirement + a.String()) {
			if rec, err := record.Decode[catalogue.Retirement](s.codec, v.Value); err == nil && rec.Retired {
				moved.CoverRetired(m.Actor(a), rec.Of(from))
			}
		}
	}
}

func (t *table) hasMoved() (isMoved bool) {
	p := t.parts[0]
	p.view(func(*replica.Replica) { isMoved = p.isMoved })
	return isMoved
}

// noteMoved processes the tables that have moved since the last step. The other members may have
// retired a renamed actor long ago. This node then applies that retirement again, like a node that
// was down when it happened.
func (c *Core) noteMoved() {
	c.moved = c.shared.store.takeMoved()
	if len(c.moved) == 0 {
		return
	}
	c.shared.store.setRetired(c.shared.store.withoutNamed(c.retirement.retired))
	for _, m := range c.moved {
		if t, err := c.shared.store.tableAt(m.Table, m.To); err == nil {
			c.outgoing.changed(t.parts[0], t.conflicts())
		}
	}
}

func (s *store) takeMoved() []Moved {
	s.mu.Lock()
	defer s.mu.Unlock()
	moved := s.moved
	s.moved = nil
	return moved
}

// tablesNotCoveredBy returns the names of the tables to which a retirement record must not be
// applied yet. These are the tables that are known to have a later epoch than on this node, and for
// whose local epoch the record has no entries.
//
// Retirement records travel ahead of the catalogue, so a returning node can get them before it
// learns that a table has moved. A record that was written after the move has no entries for the
// old epoch. Applying it would declare all of the actor's mutations there lost, and reissue values
// that the others have overwritten or deleted since.
//
// The record itself shows the later epoch, so this also works after a restart, without peers, and
// when a node that has missed the same move passes the record on. Records of earlier releases do
// not show it, and for those only the peers' hellos can tell.
func (rt *retirement) tablesNotCoveredBy(s catalogue.Retirement, ofPeers tableEpochs) map[string]bool {
	names := map[string]bool{}
	check := func(name string, epoch uint64) {
		if _, isDecided := names[name]; isDecided { // a record has an entry for each partition
			return
		}
		if t, err := rt.shared.store.table(name); err == nil && t.epoch < epoch {
			isOfTable := func(e catalogue.RetirementEntry) bool { return e.ID.Table == name && e.ID.Epoch == t.epoch }
			names[name] = !slices.ContainsFunc(s.Entries, isOfTable)
		}
	}
	for name, epoch := range ofPeers {
		check(name, epoch)
	}
	for _, e := range s.Entries {
		if e.ID.Epoch > 1 {
			check(e.ID.Table, e.ID.Epoch)
		}
	}
	return names
}

// tableEpochs maps the names of tables to epochs.
type tableEpochs map[string]uint64

// epochsOfPeers returns the latest epoch in which any peer has each table. Staged tables do not count.
func (rt *retirement) epochsOfPeers() tableEpochs {
	epochs := tableEpochs{}
	for _, p := range rt.members.sorted {
		for _, d := range slices.CompactFunc(slices.Clone(p.hello.Tables), func(a, b tableDigest) bool { return a.Table == b.Table }) {
			epochs[d.Table] = max(epochs[d.Table], d.Epoch)
		}
	}
	return epochs
}

// Writes that a drop has not seen.
//
// A drop, or a restore that replaces a table, wins over the writes that an absent member has acknowledged
// meanwhile. Nobody has decided to discard those, so the member sets them aside when it learns of the drop.
//
//  1. The drop comes with a catalogue.Drop record: the clocks of the table at its node, and who was connected.
//  2. A member that closes the table checks whether it was present. If so, the writes that the drop has not
//     seen were only in flight, and are discarded as the operator intended.
//  3. Otherwise it hands Config.Dropped the keys that have a version which those clocks lack. Without a
//     record that is every key: data of version 0.1.0 has none, and only the latest are kept.
//
// Invariant: step 3 precedes the disk batch that stores the drop. Package datadir writes the file before
// that batch, so after a crash the node has either the file or the table.

// droppedMergeTimeout bounds the merge of one key of a dropped table, for which the disk's next batch waits.
const droppedMergeTimeout = 10 * time.Second

// droppedTable is a table that another node's drop has closed, with its catalogue records at that time.
type droppedTable struct {
	table *table

	handler catalogue.Handler
	records []replica.Version
	// latest is the newest of the records that the drop has written.
	latest replica.Version
}

// describeDrop returns the Drop record for the current table of a name, or nil. It locks the table's
// partitions, so the catalogue must not be locked.
func (sh *sharedState) describeDrop(name string) []byte {
	t, _ := sh.store.table(name) // no table, nothing to describe
	if t == nil {
		return nil
	}
	var present []clock.Actor
	for _, p := range sh.published.Load().peers {
		present = append(present, p.actor)
	}
	clocks := make([]clock.Clock, len(t.parts))
	for i, p := range t.parts {
		clocks[i] = p.clock()
	}
	return sh.codec.Encode(catalogue.NewDrop(t.epoch, present, clocks))
}

// dropRecords returns the Drop records that follow a drop: the result of describeDrop, and the earlier ones
// among held, which the drop overwrites.
func (sh *sharedState) dropRecords(held []replica.Version, described []byte, now clock.Timestamp) []replica.Version {
	records := catalogue.EarlierDrops(sh.codec.Codec, held)
	if described != nil {
		records = append(records, replica.Version{Stamp: now, Value: described})
	}
	return records
}

// noteDroppedLocked leaves a table that has just been closed to the step. records must be sorted by timestamp.
func (s *store) noteDroppedLocked(t *table, handler catalogue.Handler, records []replica.Version) {
	d := droppedTable{table: t, handler: handler, records: records}
	for i, v := range records {
		if len(creationsIn(s.codec, records[i:i+1])) == 0 {
			d.latest = v
		}
	}
	isMeantToLoseKeys := t.options.Evict != "" || t.hasOwnedKeys()
	if d.latest.Dot.Actor != s.self && !isMeantToLoseKeys {
		s.dropped = append(s.dropped, d)
	}
}

// setAsideDroppedWrites processes the tables that have been dropped since the last step.
func (c *Core) setAsideDroppedWrites() {
	tables := c.shared.store.takeDropped()
	if c.shared.cfg.Dropped == nil {
		return
	}
	for _, t := range tables {
		drop, isDescribed := catalogue.DropOf(c.shared.codec.Codec, t.records, t.table.epoch)
		wasListed := !isDescribed || slices.Contains(drop.Present, c.shared.cfg.Actor)
		// Being listed is not enough: the link may have failed a moment before the drop, and for hours.
		if wasListed && c.members.isConnectedSince(t.latest) {
			continue
		}
		c.shared.cfg.Dropped.Add(dropped.Writes{
			Table: t.table.name, HasReferences: t.table.hasReferences(),
			Entries: func(yield func(kv.Entry) bool) { c.shared.unseenEntries(t, drop, yield) },
		})
	}
}

func (s *store) takeDropped() []droppedTable {
	s.mu.Lock()
	defer s.mu.Unlock()
	tables := s.dropped
	s.dropped = nil
	return tables
}

// isConnectedSince reports whether the author of a record has been a peer ever since it wrote it.
func (m *membership) isConnectedSince(v replica.Version) bool {
	p := m.peers[v.Dot.Actor]
	return p != nil && !m.wallAt(p.connected).After(v.Stamp.Time().Add(-p.clockOffset))
}

// unseenEntries yields, in a fixed order, the keys of a closed table that have a value, and a version that
// the drop has not seen.
func (sh *sharedState) unseenEntries(t droppedTable, drop catalogue.Drop, yield func(kv.Entry) bool) {
	for i, p := range t.table.parts {
		if drop.HasSeenAll(i, p.clock()) {
			continue
		}
		isUnseen := func(v replica.Version) bool { return !drop.HasSeen(i, v.Dot) }
		for _, key := range slices.Sorted(slices.Values(p.allKeys())) {
			versions := sh.unexpired(t.table, p.versions(key))
			if !slices.ContainsFunc(versions, isUnseen) {
				continue
			}
			if e := sh.droppedEntry(t, key, replica.Canonical(versions)); !e.Deleted && !yield(e) {
				return
			}
		}
	}
}

// droppedEntry returns what is set aside of a key. The siblings of a three-way table cannot be merged without
// their records, which no file has, so their result is set aside instead.
func (sh *sharedState) droppedEntry(t droppedTable, key string, versions []replica.Version) kv.Entry {
	if !t.table.isThreeWay() {
		return sh.unmergedEntry(t.table, key, summedVersion(t.table.visible(versions)))
	}
	versions = t.table.readable(key, versions)
	v, isMerged := sh.mergeDropped(t, key, versions)
	if !isMerged {
		return sh.unmergedEntry(t.table, key, t.table.visible(versions))
	}
	e := kv.Entry{Key: key, Value: v.value, Deleted: v.absent}
	if sh.showExpiry(&e, t.table, versions); t.table.hasTypedValues() {
		sh.showRedisEntry(&e, t.table, v)
	}
	return e
}

// mergeDropped runs the handler that a closed table had. isMerged is false if the versions need none, or get no
// result that can be imported.
func (sh *sharedState) mergeDropped(t droppedTable, key string, versions []replica.Version) (_ view, isMerged bool) {
	distinct, isPlanned := t.table.distinct(key, versions)
	needsHandler := len(distinct) > 1 && (!t.table.hasTypedValues() || sh.needsRedisHandler(t.table, key, versions))
	if !needsHandler || t.handler.Disabled {
		return view{}, false
	}
	job, _ := sh.jobOfDistinct(t.table, key, versions, distinct, isPlanned)
	job.handler, job.record, job.isShadow = t.handler, t.handler.ID(sh.codec.Codec), true // nothing is to be journaled
	v, isCached := t.table.views.get(key, job.input())
	if !isCached || v.state != kv.Resolved {
		ctx, cancel := context.WithTimeout(context.Background(), droppedMergeTimeout)
		defer cancel()
		v, _ = sh.loader.run(ctx, job) // after an error, the view has no state
	}
	return v, v.state == kv.Resolved && len(v.value) <= kv.MaxValueBytes
}

// unmergedEntry is Engine.entry without a handler.
func (sh *sharedState) unmergedEntry(t *table, key string, versions []replica.Version) kv.Entry {
	if len(versions) == 0 {
		return kv.Entry{Deleted: true}
	}
	v := t.orMerged(latest(versions, kv.Kept, ""), versions)
	e := kv.Entry{Key: key, Value: v.value, Siblings: anonymousVersions(versions)}
	sh.showExpiry(&e, t, versions)
	switch {
	case t.hasTypedValues():
		sh.showRedisEntry(&e, t, v)
		e.Siblings = nil // only their merged value can be imported
	case len(versions) > 1 && t.isThreeWay():
		from, _ := t.soleOrigin(key, versions)
		e.Base, e.New = from.public()
	case len(versions) > 1:
		e.Base, e.New = originOf(versions).public()
	}
	return e
}
