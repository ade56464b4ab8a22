package engine

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// What the feed of read replicas needs from the engine (see package internal/sync/feed). It differs from a
// watch in that its reader polls, and learns when it has reached the end of the log.

// aheadTimeout is how long OpenChangeLog waits for the changes that a token has seen. It is shorter
// than resumeTimeout, because the caller can catch up with the peers once for all of its tables.
const aheadTimeout = 200 * time.Millisecond

// Time returns the cluster time, by which keys expire.
func (e *Engine) Time() time.Time { return timeOf(e.shared.time()) }

// CatchUp waits until this node has every write that a ready, connected member had acknowledged, as
// Backup does, but raises no alarm if one goes down. The error is ErrNotReady or ErrClosed.
func (e *Engine) CatchUp(ctx context.Context) error {
	return e.awaitCatchUp(ctx, &catchUp{skipsDown: true, isShared: true, done: make(chan struct{})}, 0)
}

// TableDefinitions is like Tables, but sets only Name, Epoch, Options and the definitions in Indexes,
// and never waits. A three-way table also has Options.Merge, and Plugin, SHA256, Disabled and Config in Active.
func (e *Engine) TableDefinitions() ([]kv.TableInfo, error) {
	if !e.Ready() {
		return nil, kv.ErrNotReady
	}
	tables := e.shared.store.servedTables()
	all := make([]kv.TableInfo, len(tables))
	for i, t := range tables {
		all[i] = kv.TableInfo{Name: t.name, Epoch: t.epoch, Options: t.options}
		if t.mergeMode() == kv.MergeThreeWay {
			handler, _ := e.shared.store.handler(t) // a three-way table has one
			all[i].Options.Merge = kv.MergeThreeWay
			all[i].Active = &kv.Handler{Plugin: handler.Plugin, SHA256: handler.SHA256, Disabled: handler.Disabled, Config: handler.Config, Limits: handler.Limits}
			all[i].Active.RemovalsWin = handler.RemovalsWin()
			all[i].Active.HasRules = e.shared.loader.sectionsOf(handler.SHA256).hasRules
		}
		for _, x := range t.indexDefinitions() {
			all[i].Indexes = append(all[i].Indexes, kv.IndexInfo{Index: x})
		}
	}
	if e.ctx.Err() != nil {
		return nil, kv.ErrClosed
	}
	return all, nil
}

// ChangeLog reads the changed entries of a table without blocking. One goroutine uses it.
type ChangeLog struct {
	feed *feed
	// isFinite is set unless the log was opened at its end.
	isFinite bool
	// reresolved holds the conflicts that are due again because their rules have changed.
	reresolved []string
	// A log of all entries has these two instead of a reader.
	nextKey  func() (string, bool)
	stopKeys func()
	// isWanted is nil unless Narrow has set it.
	isWanted func(key string) bool
}

// OpenChangeLog opens the log of a table in one epoch. With kv.SinceNow it follows all later changes.
// With kv.SinceStart it has all entries, and with a resume token the changes up to now.
//
// Errors: ErrNoTable, kv.ErrBadToken, and kv.ErrCompacted if it cannot resume from the token.
func (e *Engine) OpenChangeLog(ctx context.Context, table string, epoch uint64, since string) (*ChangeLog, error) {
	return e.OpenChangeLogOf(ctx, table, epoch, since, "")
}

// OpenChangeLogOf is like [Engine.OpenChangeLog], but the log may leave out the keys that have none of the prefixes.
func (e *Engine) OpenChangeLogOf(ctx context.Context, table string, epoch uint64, since string, prefixes ...string) (*ChangeLog, error) {
	t, err := e.shared.store.tableAt(table, epoch)
	if err != nil || t.hasReferences() {
		return nil, kv.ErrNoTable
	}
	if err := e.awaitComplete(ctx, t); err != nil {
		return nil, err
	}
	all, err := backend.Select(table, kv.Query{AnyOrder: true})
	if err != nil {
		return nil, err
	}
	f, err := e.openFeed(t, all, since, func(from changes.Position) *resumption { return e.resumeUnlessAhead(ctx, t, from, prefixes) })
	if err != nil {
		return nil, err
	}
	l := &ChangeLog{feed: f, isFinite: since != kv.SinceNow}
	if f.needsSnapshot {
		if f.reader.Close(); since != kv.SinceStart {
			return nil, kv.ErrCompacted
		}
		l.nextKey, l.stopKeys = iter.Pull(t.keys(all))
	}
	return l, nil
}

func (e *Engine) resumeUnlessAhead(ctx context.Context, t *table, from changes.Position, prefixes []string) *resumption {
	brief, cancel := context.WithTimeout(ctx, aheadTimeout)
	defer cancel()
	switch r, err := t.awaitPosition(brief, from); {
	case err == nil:
		return &resumption{reader: r}
	case errors.Is(err, changes.ErrAhead):
		return nil
	}
	return e.resume(ctx, t, from, keysWithPrefixes(prefixes...))
}

// Narrow makes Read skip the keys that are not wanted, without reading their entries.
func (l *ChangeLog) Narrow(isWanted func(key string) bool) { l.isWanted = isWanted }

// Read visits the current entries of the next changed keys, until visit returns false or there are
// none. It reports whether it has reached the end. The entry is valid only during the visit.
//
// Errors: ErrNoTable, and ErrOverloaded if the log has dropped changes that were not read.
func (l *ChangeLog) Read(ctx context.Context, visit func(*kv.Entry) bool) (isAtEnd bool, err error) {
	var entry kv.Entry
	for f, store := l.feed, l.feed.engine.shared.store; ; {
		key, isAtEnd, err := l.next()
		if isAtEnd || err != nil {
			return isAtEnd, err
		}
		if l.isWanted != nil && !l.isWanted(key) {
			continue
		}
		entry = f.engine.readNow(ctx, store.current(f.table), key)
		f.noteUnresolved(entry)
		switch err := f.checkTable(isAbsent(entry)); {
		case err != nil:
			return false, err
		case isAbsent(entry) && f.needsSnapshot:
		case !visit(&entry):
			return false, nil
		}
	}
}

// next returns the next key that is due.
func (l *ChangeLog) next() (key string, isAtEnd bool, err error) {
	f := l.feed
	if l.nextKey != nil {
		key, ok := l.nextKey()
		return key, !ok, nil
	}
	if len(l.reresolved) == 0 {
		f.emitReresolved(func(key string, _ kv.WatchMark) bool {
			l.reresolved = append(l.reresolved, key)
			return true
		})
	}
	switch {
	case len(l.reresolved) > 0:
		key, l.reresolved = l.reresolved[0], l.reresolved[1:]
		return key, false, nil
	case len(f.peerKeys) > 0:
		key, f.peerKeys = string(f.peerKeys[0]), f.peerKeys[1:]
		return key, false, nil
	case l.isFinite && f.reader.IsCaughtUp():
		return "", true, nil
	}
	switch key, wakeup, err := f.reader.Next(); {
	case errors.Is(err, changes.ErrOverrun):
		return "", false, errWatchOverloaded
	case err != nil:
		return "", false, kv.ErrNoTable
	default:
		return key, wakeup != nil, nil
	}
}

// Token returns the resume token that covers the entries visited so far.
func (l *ChangeLog) Token() string {
	f := *l.feed
	if len(l.reresolved) > 0 {
		f.rulesHash = unknownRules
	}
	return f.token()
}

// Close releases the log.
func (l *ChangeLog) Close() {
	if l.feed.close(); l.stopKeys != nil {
		l.stopKeys()
	}
}

// TableReader reads the keys and entries of a table in one epoch, without waiting for other nodes. It is
// for package kvnode, whose feed compares a device's copy with them.
type TableReader struct {
	engine *Engine
	table  *table
}

// OpenTableReader returns a reader, which needs no closing. It fails like OpenChangeLog.
func (e *Engine) OpenTableReader(ctx context.Context, table string, epoch uint64) (TableReader, error) {
	t, err := e.shared.store.tableAt(table, epoch)
	if err != nil || t.hasReferences() {
		return TableReader{}, kv.ErrNoTable
	}
	return TableReader{engine: e, table: t}, e.awaitComplete(ctx, t)
}

// Keys yields the keys that have one of the prefixes, in any order and including deleted ones. No prefix
// may begin with another. In an ordered table it visits no other keys.
func (r TableReader) Keys(prefixes ...string) iter.Seq[string] {
	if slices.Contains(prefixes, "") || !r.table.parts[0].isOrdered() {
		return r.scanKeys(prefixes)
	}
	return func(yield func(string) bool) {
		for _, prefix := range prefixes {
			s, _ := backend.Select(r.table.name, kv.Query{Prefix: prefix}) // every prefix is valid
			if !r.yieldRange(s.Range, yield) {
				return
			}
		}
	}
}

// yieldRange reads one partition after another, which is several times faster than merging them.
func (r TableReader) yieldRange(within backend.Range, yield func(string) bool) (wantsMore bool) {
	walk := func(rep *replica.Replica, last string) iter.Seq[string] {
		left := within.After(last, backend.Ascending)
		return rep.Between(left.From, left.To, false)
	}
	for _, p := range r.table.parts {
		c := cursor{p: p, walk: walk} // as a variable of the loop, it would be allocated for each key
		for c.more() {
			if !yield(c.take()) {
				return false
			}
		}
	}
	return true
}

func (r TableReader) scanKeys(prefixes []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range r.table.placedKeys("") {
			if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) && !yield(key) {
				return
			}
		}
	}
}

// Get returns the entry of a key as a ChangeLog does. The error is ErrNoTable once the table is gone.
func (r TableReader) Get(ctx context.Context, key string) (kv.Entry, error) {
	store := r.engine.shared.store
	entry := r.engine.readNow(ctx, store.current(r.table), key)
	// The check follows the read, because the keys of a table that is gone look deleted.
	if t, err := store.tableAt(r.table.name, r.table.epoch); err != nil || t.hasReferences() {
		return kv.Entry{}, kv.ErrNoTable
	}
	return entry, nil
}
