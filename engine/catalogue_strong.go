package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Strong and eventual tables share one namespace. The engine stores no strong tables, but the
// catalogue carries a table directory for each Raft group: a copy of the group's table names, which
// also reaches members that cannot reach a voter. The router uses it to decide which kind of table
// serves a name. (In exported names a table directory is called a `Census`.)

// Invite permanently enables strong tables on all members, and waits until the connected ones know
// of it. It fails with the error of precheck.
func (e *Engine) Invite(ctx context.Context, precheck func() error) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := precheck(); err != nil {
		return err
	}
	return e.NoteCensus(ctx, backend.TableDirectory{})
}

// Invited returns a channel that is closed once this node knows of an invitation or of any table
// directory.
func (e *Engine) Invited() <-chan struct{} { return e.shared.store.invited }

// IsInvited is a cheaper way to check whether Invited is closed.
func (e *Engine) IsInvited() bool { return e.shared.store.isInvited.Load() }

// Censuses returns the latest known table directory of each group. The directory of a group that
// has since been recovered has no names.
func (e *Engine) Censuses() []backend.TableDirectory { return e.shared.store.tableDirectories() }

func (s *store) tableDirectories() (all []backend.TableDirectory) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, key := range slices.Sorted(maps.Keys(s.facts.Censuses)) {
		if c := s.facts.InForce(s.facts.Censuses[key]); c.Origin != 0 {
			group := backend.Group{Origin: c.Origin, Generation: c.Generation}
			all = append(all, backend.TableDirectory{Group: group, Version: c.Version, Voters: c.Voters, Names: slices.Clone(c.Names)})
		}
	}
	return all
}

// NoteCensus stores a table directory, unless it is outdated or unchanged, and waits until the
// connected members have it.
func (e *Engine) NoteCensus(ctx context.Context, c backend.TableDirectory) error {
	next := catalogue.TableDirectory{Origin: c.Origin, Generation: c.Generation, Version: c.Version, Voters: c.Voters, Names: c.Names}
	return e.decideWhenReady(ctx, next.Key(), func(held []replica.Version) ([]byte, error) {
		isNews := len(held) != 1 // siblings are replaced by one version
		for _, v := range held {
			old, err := record.Decode[catalogue.TableDirectory](e.shared.codec.Codec, v.Value)
			if err != nil || old.Version > next.Version {
				return nil, errUnchanged
			}
			isNews = isNews || old.Voters != next.Voters || !slices.Equal(old.Names, next.Names)
		}
		if !isNews {
			return nil, errUnchanged
		}
		return e.shared.codec.Encode(next), nil
	})
}

// DropCensus removes the table directory of a group of which no member has a replica any more.
func (e *Engine) DropCensus(ctx context.Context, g backend.Group) error {
	key := catalogue.TableDirectory{Origin: g.Origin, Generation: g.Generation}.Key()
	return e.decideWhenReady(ctx, key, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// Whose reports whether the engine serves a table of this name, and whether a table directory lists
// the name. It never waits, so a node that is not ready may report neither.
func (e *Engine) Whose(name string) (isOwn, isTaken bool) {
	isOwn, _, isTaken = e.Classify(name)
	return isOwn, isTaken
}

// Classify is like Whose, and also reports whether the engine's own table is a content table. It takes
// the lock only once, because it runs for every request.
func (e *Engine) Classify(name string) (isOwn, isContent, isTaken bool) {
	return e.shared.store.classify(name)
}

func (s *store) classify(name string) (isOwn, isContent, isTaken bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, isOpen := s.tables[name]
	isOwn = isOpen && !s.isRenamedLocked(t)
	return isOwn, isOwn && t.hasReferences(), s.facts.Taken[name]
}

// inviteLocked closes the invited channel once the first table directory is known.
func (s *store) inviteLocked() {
	if len(s.facts.Censuses) > 0 && !s.isInvited.Swap(true) {
		close(s.invited)
	}
}

// During a network split an eventual table can be created under the name of a strong table. The
// strong table keeps the name, and the eventual one is renamed (in exported names, `Displaced`): its
// keys are moved to a successor called NAME.NODE. The original is hidden but not dropped, because a
// drop would win over writes that unreachable members have accepted. Keys that those members bring
// later are moved too.

// Contested returns the names of the tables that clash with a strong table. It returns none while this
// node is not ready, since its catalogue may be outdated.
func (e *Engine) Contested() []string {
	if !e.Ready() {
		return nil
	}
	return e.shared.store.contestedNames()
}

func (s *store) contestedNames() (names []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name := range s.facts.Taken {
		if t, isOpen := s.tables[name]; isOpen && !s.isRenamedLocked(t) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Displace renames a table whose name clashes, if isTaken confirms that the strong table exists.
// The table directory alone may be stale.
func (e *Engine) Displace(ctx context.Context, name string, isTaken func() bool) error {
	t, err := e.readable(ctx, name)
	if err != nil || !isTaken() {
		return err
	}
	if err := e.catchUp(ctx, e.shared.cfg.AckTimeout); err != nil { // a drop of the table may be in flight
		return err
	}
	if isOwn, _ := e.Whose(name); !isOwn {
		return nil
	}
	d := catalogue.Renamed{Epoch: t.epoch, To: e.shared.successorOf(t)}
	return e.decide(ctx, catalogue.KeyRenamed+name, func([]replica.Version) ([]byte, error) { return e.shared.codec.Encode(d), nil })
}

// successorOf picks an unused name for a renamed table. The suffix is the name of the member that
// created the table, or else that of this node.
func (sh *sharedState) successorOf(t *table) string {
	node, creations := sh.cfg.Name, creationsIn(sh.codec.Codec, sh.store.catalogue.versions(catalogue.KeyTable+t.name))
	for _, m := range slices.Backward(sh.published.Load().known) {
		if slices.ContainsFunc(creations, func(by creation) bool { return by.actor == m.Actor }) {
			node = m.Name
		}
	}
	node = "." + node[:min(len(node), tablerules.MaxNameBytes/2)]
	for i, suffix := 2, node; ; i, suffix = i+1, node+"."+strconv.Itoa(i) {
		name := t.name[:min(len(t.name), tablerules.MaxNameBytes-len(suffix))] + suffix
		if sh.store.isUnusedName(name) {
			return name
		}
	}
}

// isUnusedName reports whether no eventual table has ever had a name, and no strong table has it.
func (s *store) isUnusedName(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, isKnown := s.facts.Tables[name]
	return !isKnown && !s.facts.Taken[name]
}

// MoveDisplaced moves the keys of renamed tables to their successors. Every node must call it
// periodically. The keys of replicated tables are moved by the ready member whose name sorts first.
func (e *Engine) MoveDisplaced(ctx context.Context) (err error) {
	v := e.shared.published.Load()
	isFirst := !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.ready && p.name < v.self })
	for _, t := range e.shared.store.renamedTables() {
		if v.ready && (isFirst || !t.isReplicated()) {
			err = errors.Join(err, e.move(ctx, t))
		}
	}
	return err
}

// Vacate moves the remaining keys of a renamed table and drops it, so that its name can be reused.
// It fails with ErrNoQuorum while a member that may still have keys is down.
func (e *Engine) Vacate(ctx context.Context, name string) error {
	t, _ := e.shared.store.table(name) // no table, nothing to vacate
	if t == nil || !e.shared.store.isRenamed(t) {
		return nil
	}
	if err := e.drainRenamed(ctx, t); err != nil {
		return err
	}
	err := e.drop(ctx, name, func(held []replica.Version) ([]byte, error) {
		if fact, _ := catalogue.TableOf(e.shared.codec.Codec, held); !fact.Live || fact.Epoch != t.epoch {
			return nil, errUnchanged // another node dropped it first, and may have created a new one
		}
		return e.shared.codec.Encode(catalogue.Table{Epoch: t.epoch + 1, Options: t.options}), nil
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

// drainRenamed moves the keys that any member has of a renamed table, after making sure that all
// members know of the rename and accept no more writes.
func (e *Engine) drainRenamed(ctx context.Context, t *table) error {
	v := e.shared.published.Load()
	if away := v.disconnected(v.known); away != "" {
		return fmt.Errorf("%w: an earlier table of this name was renamed, and members that are down may still bring keys for it: start %s", kv.ErrNoQuorum, away)
	}
	if err := e.awaitRecord(ctx, e.shared.store.recordDots(catalogue.KeyRenamed+t.name)...); err != nil {
		return err
	}
	if err := e.catchUp(ctx, e.shared.cfg.AckTimeout); err != nil {
		return err
	}
	return e.move(ctx, t)
}

func (e *Engine) move(ctx context.Context, t *table) error {
	e.moving.Lock()
	defer e.moving.Unlock()
	to := &restored{Table: e.shared.archived(t)}
	name, wasMade := e.shared.store.successor(t)
	if wasMade && !slices.ContainsFunc(t.parts[:], (*partition).hasKeys) {
		return nil
	}
	if to.Options.Handler == t.name {
		to.Options.Handler = name
	}
	to.Name, to.count.Name = name, name
	to.Options.Owned = "" // the owners have no rows under the new name, and would delete the keys
	o := &restoration{engine: e, shared: e.shared, current: to}
	err := o.makeSuccessor(ctx)
	for keys := range slices.Chunk(slices.Collect(t.allKeys()), backend.RestoreKeys) {
		if err == nil {
			err = o.moveKeys(ctx, t, keys, wasMade)
		}
	}
	if err != nil {
		return fmt.Errorf("move table %s to %s: %w", t.name, name, err)
	}
	return nil
}

// successor returns the new name of a renamed table, and whether a table has been created under it.
func (s *store) successor(t *table) (name string, wasMade bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	name, _ = s.facts.Successor(t.name, t.epoch)
	_, wasMade = s.facts.Tables[name]
	return name, wasMade
}

// makeSuccessor creates the successor table with the original's indexes, and gives it the original's
// handler unless it was there with one. A new table may have a handler by its name, but not the
// original's mode or configuration.
func (o *restoration) makeSuccessor(ctx context.Context) error {
	_, absent := o.shared.store.table(o.current.Name)
	if err := o.makeTable(ctx, o.current); err != nil {
		return err
	}
	if err := o.engine.admitReferences(ctx, o.current.Name, o.current.Options); err != nil {
		return err
	}
	t, err := o.shared.store.table(o.current.Name)
	if err != nil {
		return err
	}
	if err := o.engine.addMissingIndexes(ctx, t, o.current.OptionalIndexes); err != nil {
		return err
	}
	if _, hasHandler := o.shared.store.handler(t); hasHandler && absent == nil || o.current.Handler == nil {
		return nil
	}
	return o.writeHandler(ctx, o.current)
}

// moveKeys copies keys to the successor. Once the connected members have the copies, it deletes
// exactly the versions that it copied. isRepeated says that keys may have been moved before.
func (o *restoration) moveKeys(ctx context.Context, from *table, keys []string, isRepeated bool) error {
	deletes := make([]replica.Write, len(keys))
	for i, key := range keys {
		entry, seen, err := o.entryToMove(ctx, from, key, isRepeated)
		if err == nil && entry != nil {
			err = o.add(ctx, entry)
		}
		if err != nil {
			return err
		}
		deletes[i] = replica.Write{Key: key, Delete: true, Context: seen}
	}
	if err := o.flush(ctx); err != nil {
		return err
	}
	if from.isThreeWay() {
		withoutObstacles(deletes)
	}
	_, err := o.engine.applyAfterSettlements(ctx, requestOf(ctx, from, uncheckedLevel), deletes)
	o.engine.wakeLoop()
	return err
}

// entryToMove returns the copy of a key, or nil if it has no value, and the context that was copied.
// In a three-way table an earlier move has left a tombstone, which a handler would take for a
// client's delete. Such a key keeps its siblings.
func (o *restoration) entryToMove(ctx context.Context, from *table, key string, isRepeated bool) (*archive.Entry, clock.Context, error) {
	versions, seen := from.partition(key).read(key)
	shown := from.archivable(from.visible(replica.Canonical(versions)))
	mayBeMoved := isRepeated && slices.ContainsFunc(shown, func(v replica.Version) bool { return v.Deleted })
	switch {
	case len(shown) == 0:
		return nil, seen, nil
	case len(versions) > 1 && from.isThreeWay() && !mayBeMoved:
		return o.engine.copyMerged(ctx, from, key)
	case len(shown) > 1 && from.areIncrements(shown): // a copy has no counts
		shown = summedVersion(shown)
	}
	return o.shared.archivedEntry(key, shown), seen, nil
}

func (s *store) isRenamed(t *table) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.isRenamedLocked(t)
}

func (s *store) isRenamedLocked(t *table) bool {
	_, is := s.facts.Successor(t.name, t.epoch)
	return is
}

// servedTables returns the open tables that have not been renamed, sorted by name.
func (s *store) servedTables() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.DeleteFunc(s.sortedTablesLocked(), s.isRenamedLocked)
}

func (s *store) renamedTables() (all []*table) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if s.isRenamedLocked(t) {
			all = append(all, t)
		}
	}
	return all
}

// hideLocked ends the watches of a renamed table, to which the move would look like deletes.
func (s *store) hideLocked(name string) []Event {
	t, isOpen := s.tables[name]
	if !isOpen || !s.isRenamedLocked(t) {
		return nil
	}
	t.log.Close()
	to, _ := s.facts.Successor(t.name, t.epoch)
	return []Event{{Kind: EventAlarm, Table: name, Err: fmt.Errorf("a strong table has the same name: the eventual table continues as %s", to)}}
}
