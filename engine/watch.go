package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// Watches.
//
// A watch delivers the latest state of each key that changes, and can be resumed from a token at
// any member.
//
// Replicas report each mutation that they learn to their table's change log (package changes),
// which records keys but no values. A watcher is only a position in that shared log, and reads each
// entry when it delivers it. A slow watcher therefore costs no memory and delays no writer. If it
// falls off the end of the bounded log, it ends with ErrOverloaded. A write wakes only the watchers
// whose pattern begins and ends like its key.
//
// A resume token (watch_resume.go) holds the table's epoch, a position expressed in the actors'
// counters, and a hash of the rules by which conflicts were resolved. To resume, a node:
//
//   - waits briefly until it has everything that the watcher has seen, so that the watcher never
//     sees time go backwards;
//   - continues from its own log if that reaches back far enough;
//   - otherwise asks a peer for the keys with the watcher's prefix that have changed since the position;
//   - and failing that sends the mark kv.Restarted and then all entries.
//
// What readers see of a conflict can change without a mutation, for example when another handler is
// activated. A feed therefore emits all conflicts again whenever the hash of the rules changes.
//
// A feed holds this logic and never blocks, so simulations can poll it. A watch adds the waiting.

var _ kv.Resumer = (*Engine)(nil)

// progressInterval is the minimum time between the fresh tokens that an idle watch sends.
const progressInterval = 10 * time.Second

var errWatchOverloaded = fmt.Errorf("%w: this watch did not keep up with the changes; read the entries, and watch again", kv.ErrOverloaded)

// watchCounts counts a node's watchers.
type watchCounts struct {
	open       atomic.Int64
	overloaded atomic.Uint64
	// listedBytes is the size of the keys that peers have listed for resumed watches.
	listedBytes atomic.Int64
}

// Watch yields the keys that a pattern selects as they change: the latest state of each, not every
// intermediate one. The subscription is active when Watch returns, and ends with ctx or with the
// iteration, which can be run only once. The iteration ends with ErrOverloaded if the reader does
// not keep up, ErrNoTable if the table is dropped, ErrClosed if the node closes, or the context's
// error.
func (e *Engine) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	all, err := e.WatchSince(ctx, table, p, kv.SinceNow)
	return func(yield func(kv.Change, error) bool) {
		if err != nil {
			yield(kv.Change{}, err)
			return
		}
		all(func(c kv.Change, err error) bool { return c.Mark != "" || yield(c, err) })
	}
}

// WatchSince is Watch, resumed from a token; see [kv.Resumer]. It waits up to two seconds for
// changes that the token's watcher has seen and this node lacks.
func (e *Engine) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	s, err := backend.Select(table, kv.Query{Pattern: p, AnyOrder: true})
	if err != nil {
		return nil, err
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return nil, err
	}
	e.awaitFirstEra(ctx, t)
	wanted := keysWithPrefixes(s.Prefix())
	f, err := e.openFeed(t, s, since, func(from changes.Position) *resumption { return e.resume(ctx, t, from, wanted) })
	if err != nil {
		return nil, err
	}
	f.narrow(p)
	e.shared.store.watches.open.Add(1)
	end := sync.OnceFunc(func() {
		f.close()
		e.shared.store.watches.open.Add(-1)
	})
	unsubscribe := context.AfterFunc(ctx, end)
	return func(yield func(kv.Change, error) bool) {
		defer end()
		defer unsubscribe()
		w := watch{feed: f, yield: yield}
		if err := w.run(ctx); err != nil {
			yield(kv.Change{}, err)
		}
	}, nil
}

// watch delivers a feed to a reader, and blocks while it is empty.
type watch struct {
	*feed

	yield     func(kv.Change, error) bool
	lastToken string           // the last token delivered
	progress  <-chan time.Time // nil unless there may be a newer token
	anyChange <-chan struct{}  // set instead of progress
}

// run delivers changes until an error occurs. It returns nil if the reader stops the iteration.
func (w *watch) run(ctx context.Context) error {
	for {
		news, err := w.drain(func(key string, mark kv.WatchMark) bool { return w.deliver(ctx, key, mark) })
		if err = w.finalError(ctx, err); err != nil || news == nil {
			return err
		}
		if !w.await(ctx, news) {
			return w.finalError(ctx, kv.ErrClosed)
		}
	}
}

// deliver yields one key or mark, and reports whether the reader wants more.
func (w *watch) deliver(ctx context.Context, key string, mark kv.WatchMark) bool {
	if ctx.Err() != nil {
		return false
	}
	c, isShown, err := w.load(ctx, key, mark)
	if err != nil {
		w.yield(kv.Change{}, err)
		w.yield = nil
		return false
	}
	if !isShown || mark == kv.Progressed && c.Token == w.lastToken {
		return true
	}
	if w.lastToken = c.Token; !w.yield(c, nil) {
		w.yield = nil
	}
	return w.yield != nil
}

// load is change, and first waits for the memory of a spilled value.
func (w *watch) load(ctx context.Context, key string, mark kv.WatchMark) (c kv.Change, isShown bool, _ error) {
	reserved, err := w.engine.reserveForStream(ctx, w.table, key)
	if err != nil {
		return c, false, err
	}
	defer w.engine.release(reserved)
	c, isShown = w.change(ctx, key, mark)
	return c, isShown, w.checkTable(c.Deleted)
}

// await blocks until there are changes, sending a progress token meanwhile. It returns false if the
// watch has ended.
func (w *watch) await(ctx context.Context, news <-chan struct{}) bool {
	if w.progress == nil {
		w.progress, w.anyChange = time.After(progressInterval), nil
	}
	for {
		select {
		case <-news:
			return true
		case <-w.progress:
			w.progress, w.anyChange = nil, w.reader.AnyChange()
			if !w.deliver(ctx, "", kv.Progressed) {
				return false
			}
		case <-w.anyChange:
			w.progress, w.anyChange = time.After(progressInterval), nil
		case <-ctx.Done():
			return false
		case <-w.engine.ctx.Done():
			return false
		}
	}
}

// finalError returns the error for the reader when the feed or the context has ended.
func (w *watch) finalError(ctx context.Context, err error) error {
	switch {
	case w.yield == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("watch: %w", ctx.Err())
	case err != nil && w.engine.ctx.Err() != nil:
		return kv.ErrClosed
	case errors.Is(err, kv.ErrOverloaded):
		w.engine.shared.store.watches.overloaded.Add(1)
	}
	return err
}

// feed determines which keys one watcher must be given, and tracks its position. It never blocks.
type feed struct {
	engine    *Engine
	table     *table
	selection backend.Selection
	resumption

	// needsSnapshot is set while the watcher must first be given all entries.
	needsSnapshot bool
	isSynced      bool
	// rulesHash identifies the rules (see viewRulesHash) by which the conflicts that the watcher
	// has seen were resolved. unresolved holds the exceptions: the keys on which the handler could
	// not be run.
	rulesHash  uint64
	unresolved map[string]struct{}
	// compared is store.viewsVersion plus one at the time when rulesHash was last checked.
	compared uint64
	// releaseListed returns the share of peerKeys in watchCounts.listedBytes. It may be nil, and may be
	// called repeatedly.
	releaseListed func()
}

// openFeed subscribes to a table. resume returns nil if the changes since a position cannot be
// listed.
func (e *Engine) openFeed(t *table, s backend.Selection, since string, resume func(changes.Position) *resumption) (*feed, error) {
	f := &feed{engine: e, table: t, selection: s, rulesHash: e.shared.viewRulesHash(t), needsSnapshot: since != kv.SinceNow && since != ""}
	if f.needsSnapshot && since != kv.SinceStart {
		token, err := parseWatchToken(t.name, since)
		if err != nil {
			return nil, err
		}
		if token.epoch == t.epoch && !token.position.IsZero() {
			if r := resume(token.position); r != nil && f.admitListed(r) {
				f.resumption, f.rulesHash, f.needsSnapshot = *r, token.rulesHash, false
				return f, nil
			}
		}
	}
	f.reader = t.log.Follow()
	return f, nil
}

// narrow spares the feed the changes of keys that its pattern cannot select.
func (f *feed) narrow(p kv.Pattern) {
	prefix, suffix := f.selection.Prefix(), p.Key[strings.LastIndexAny(p.Key, `*?]\`)+1:]
	f.reader.Narrow(changes.Keys{Prefix: prefix, Suffix: suffix, IsExact: prefix == p.Key})
}

// close may be called by any goroutine.
func (f *feed) close() {
	if f.reader.Close(); f.releaseListed != nil {
		f.releaseListed()
	}
}

// consumer receives a key or a mark, and reports whether it wants more.
type consumer func(key string, mark kv.WatchMark) bool

// drain emits everything that is due, and returns a channel that is closed when there is more. The
// channel is nil if the consumer has stopped. Errors: ErrOverloaded, ErrNoTable.
func (f *feed) drain(take consumer) (news <-chan struct{}, err error) {
	if !f.emitAll(take) || !f.emitFromPeer(take) {
		return nil, nil
	}
	for f.emitReresolved(take) && f.emitSynced(take) {
		if news != nil {
			return news, nil
		}
		var key string
		switch key, news, err = f.reader.Next(); {
		case errors.Is(err, changes.ErrOverrun):
			return nil, errWatchOverloaded
		case err != nil && (f.table.hasMoved() || f.engine.shared.store.isRestoredAfter(f.table)):
			return nil, errWatchMoved
		case err != nil:
			return nil, kv.ErrNoTable
		case news == nil && !f.emit(key, take):
			return nil, nil
		}
	}
	return nil, nil
}

// emit passes a key to take if the watch selects it. Like the other emit methods, it returns false
// once take wants no more.
func (f *feed) emit(key string, take consumer) bool {
	return !f.selection.MatchKey(key) || take(key, "")
}

func (f *feed) emitAll(take consumer) bool {
	if !f.needsSnapshot {
		return true
	}
	if !take("", kv.Restarted) {
		return false
	}
	for key := range f.table.keys(f.selection) {
		if !f.emit(key, take) {
			return false
		}
	}
	f.needsSnapshot = false
	return true
}

func (f *feed) emitFromPeer(take consumer) bool {
	for len(f.peerKeys) > 0 {
		key := string(f.peerKeys[0])
		if f.peerKeys = f.peerKeys[1:]; !f.emit(key, take) {
			return false
		}
	}
	if f.peerKeys = nil; f.releaseListed != nil {
		f.releaseListed()
	}
	return true
}

// emitReresolved emits all conflicts if the rules that resolve them have changed since the watcher
// saw them.
func (f *feed) emitReresolved(take consumer) bool {
	now := f.engine.shared.store.viewsVersion.Load() + 1
	if now == f.compared {
		return true
	}
	rulesHash := f.engine.shared.viewRulesHash(f.table)
	if rulesHash != f.rulesHash && slices.ContainsFunc(f.table.conflicts(), func(key string) bool { return !f.emit(key, take) }) {
		return false
	}
	f.rulesHash, f.compared = rulesHash, now
	return true
}

func (f *feed) emitSynced(take consumer) bool {
	if f.isSynced || !f.reader.IsCaughtUp() {
		return true
	}
	f.isSynced = true
	return take("", kv.Synced)
}

// change reads a key or mark that drain has emitted, and reports whether the watcher should see it.
func (f *feed) change(ctx context.Context, key string, mark kv.WatchMark) (c kv.Change, isShown bool) {
	c = kv.Change{Table: f.table.name, Mark: mark}
	if mark == "" {
		c.Entry = f.engine.readNow(ctx, f.engine.shared.store.current(f.table), key)
		c.Deleted = isAbsent(c.Entry)
		f.noteUnresolved(c.Entry)
		if c.Deleted && f.needsSnapshot || !c.Deleted && !f.selection.MatchValue(c.Entry.Value) {
			return c, false
		}
	}
	c.Token = f.token()
	return c, true
}

// checkTable returns the error that ends a feed instead of the entry that it has just read.
func (f *feed) checkTable(isAbsent bool) error {
	switch store := f.engine.shared.store; {
	case isAbsent && store.isRenamed(f.table): // the key may only have moved
		return kv.ErrNoTable
	case store.becameContent(f.table):
		return errBecameContent
	}
	return nil
}

// noteUnresolved records whether the watcher has been given a conflict that another node might show
// differently although it has the same versions. That is so if the rules have changed meanwhile, or
// the handler could not be run. The resume token then makes the next node send all conflicts again.
func (f *feed) noteUnresolved(e kv.Entry) {
	delete(f.unresolved, e.Key)
	if len(e.Siblings) < 2 {
		return
	}
	if f.engine.shared.viewRulesHash(f.table) != f.rulesHash {
		f.rulesHash, f.compared = unknownRules, 0
	}
	if e.State == kv.Unavailable {
		if f.unresolved == nil {
			f.unresolved = map[string]struct{}{}
		}
		f.unresolved[e.Key] = struct{}{}
	}
}

// token returns the resume token for everything emitted so far. It must be called after the key was
// read.
func (f *feed) token() string {
	t := watchToken{epoch: f.table.epoch, rulesHash: f.rulesHash}
	switch {
	case f.needsSnapshot:
	case len(f.peerKeys) > 0:
		t.position = f.from.Seeing(f.reader.Position())
	default:
		t.position = f.reader.Position()
	}
	if len(f.unresolved) > 0 {
		t.rulesHash = unknownRules
	}
	return t.text(f.table.name)
}

// The memory of watches: the tables' change logs, the watchers themselves, and the keys that a resumed
// watch has yet to deliver. The entry that a watcher is being given belongs to whoever reads the watch.

const (
	// watcherBytes is about what a watcher holds: its position, a page of the log, and one of keys.
	watcherBytes = 8 << 10
	// maxAllListedBytes bounds the keys that peers have listed for all watches of a node. A memory
	// limit scales it.
	maxAllListedBytes = 512 << 20
)

// watchBytes returns the memory of all watches. It only loads counters.
func (s *store) watchBytes() int64 {
	return s.changeLogs.Used() + s.watches.open.Load()*watcherBytes + s.watches.listedBytes.Load()
}

// scaleChangeLogs applies the current memory limit.
func (sh *sharedState) scaleChangeLogs() {
	sh.store.changeLogs.Resize(sh.watchBudget(changes.MaxBytes))
}

// watchBudget scales a budget, but leaves room for some changes even at the tiny limits of simulations.
func (sh *sharedState) watchBudget(full int64) int64 { return max(sh.cfg.Memory.Scale(full), 64<<10) }

// admitListed counts the keys of a resumption, which a paused watcher keeps. If they do not fit, it closes
// the resumption, and the watcher gets all entries instead, page by page.
func (f *feed) admitListed(r *resumption) bool {
	var size int64
	for _, key := range r.peerKeys {
		size += int64(keyOverheadBytes + len(key))
	}
	if size == 0 {
		return true
	}
	core := f.engine.shared
	listed := &core.store.watches.listedBytes
	if total := listed.Add(size); total > size && total > core.watchBudget(maxAllListedBytes) {
		listed.Add(-size)
		r.reader.Close()
		return false
	}
	f.releaseListed = sync.OnceFunc(func() { listed.Add(-size) })
	return true
}
