package tables

// Watches.
//
// A watch reads the data shard's change log on the local replica. All replicas have the same change
// log, so a position in it (a version and a key) is valid on every node. That position, with the
// number under which the table's rows are stored and the group's origin, is the resume token.
//
// A watcher first catches up: from its token if the change log still reaches back that far, and
// otherwise by emitting kv.Restarted and all current entries. It then emits kv.Synced, and from
// then on sleeps until the node reports a change to its keys (see watches.go in package strong). It
// also watches its table's record, to notice a drop or a transform. A transform moves the rows, so
// the watch fails, and resuming from an earlier token starts again with all entries.
//
// Invariant: after kv.Synced, every change is emitted exactly once and in order. If that is no
// longer possible, the watch fails rather than skipping anything.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	watchToken backend.TokenKind = 'c'
	// progressInterval is how often a watcher is sent a newer token while only other keys change.
	progressInterval = 5 * time.Second
	// When the local replica is staler than suspectStaleness, a watcher itself checks that a
	// majority is reachable. It fails if none has answered by maxStaleness. For comparison, a
	// replica that can reach the leader is confirmed every second, and an election takes two or
	// three seconds.
	suspectStaleness, maxStaleness = 2 * time.Second, strong.DefaultTimeout
)

// errReaderStopped ends a watch whose consumer has left the loop.
var errReaderStopped = errors.New("the watcher has left")

// errTransformed ends a watch when a transform or a restore has replaced its table's rows.
var errTransformed = reword.As("the table was transformed or restored: read it again, and watch from there", kv.ErrCompacted)

// errDiscarded stands for the reason why the change log no longer has the values of a watcher's
// table, until that reason is known.
var errDiscarded = errors.New("the table's changes were discarded")

// position is how far a watcher has read. The zero value is before the initial scan.
type position struct {
	table shard.Table
	// The watcher has seen all changes up to this version. Of the next version's changes, it has
	// seen those up to this key.
	version shard.Version
	key     string
}

func (p *position) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &p.table)
	codec.Number(c, &p.version)
	codec.Bytes(c, &p.key)
}

// resumeToken is a position in the history of one group.
type resumeToken struct {
	position
	// origins holds the group's origin. It is empty while a member of level 1 might have
	// to decode the token.
	origins []uint64
}

func (t *resumeToken) code(c *codec.Coder) {
	t.position.code(c)
	codec.Rest(c, &t.origins, func(origin *uint64, c *codec.Coder) { c.Numbers(origin) })
}

// Watch is like WatchSince starting now, but omits the marks.
func (s *Store) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	all, err := s.WatchSince(ctx, table, p, kv.SinceNow)
	return func(yield func(kv.Change, error) bool) {
		if err != nil {
			yield(kv.Change{}, err)
			return
		}
		all(func(c kv.Change, err error) bool { return c.Mark != "" || yield(c, err) })
	}
}

// WatchSince yields every change after a resume token exactly once, ordered by version and then by
// key; see [kv.Resumer].
//
// If the change log no longer reaches back to the token, or the token is from another cluster, it
// yields [kv.Restarted] and then all entries. If the consumer later falls behind the change log,
// the watch fails with kv.ErrCompacted. Unless it is local, it also fails, with kv.ErrNoQuorum,
// when the node has not reached a majority for five seconds.
func (s *Store) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	selection, err := backend.Select(table, kv.Query{Pattern: p})
	if err != nil {
		return nil, err
	}
	return dispatch(ctx, s, table,
		func() (iter.Seq2[kv.Change, error], error) { return s.watch(ctx, table, selection, since) },
		func(t shardedTable) (iter.Seq2[kv.Change, error], error) { return t.watch(ctx, selection, since) })
}

func (s *Store) watch(ctx context.Context, table string, selection backend.Selection, since string) (iter.Seq2[kv.Change, error], error) {
	w := &watcher{store: s, Selection: selection, isLocal: kv.CallOptionsOf(ctx).Local}
	w.token = func() resumeToken { return resumeToken{w.at, w.origins} }
	err := s.read(ctx, table, func(view *shard.View, t record) error {
		w.table = t
		w.keys = strong.NewWatch(spanOf(t.rows(), w.Range), published.Key(t.name).Span())
		return w.seek(since, view)
	})
	if err != nil {
		return nil, err
	}
	return func(yield func(kv.Change, error) bool) { w.run(yield, func() error { return w.advance(ctx) }) }, nil
}

// run calls advance until the watch fails or its consumer leaves.
func (w *watcher) run(yield func(kv.Change, error) bool, advance func() error) {
	for w.yield = yield; w.err == nil; {
		w.fail(advance())
	}
	if errors.Is(w.err, kv.ErrCompacted) {
		w.err = fmt.Errorf("%w; a watch since %q does both", w.err, kv.SinceStart)
	}
	if !errors.Is(w.err, errReaderStopped) {
		yield(kv.Change{}, w.err)
	}
}

type watcher struct {
	backend.Selection
	store                        *Store
	table                        record
	keys                         *strong.Watch
	at                           position
	origins                      []uint64 // copied into its tokens
	isLocal, isResumed, isSynced bool
	// tokenAt is when the latest token was emitted, and tokenVersion the version in it.
	tokenAt      time.Duration
	tokenVersion shard.Version
	token        func() resumeToken
	yield        func(kv.Change, error) bool
	err          error
}

// seek sets the watcher's starting position from a resume token.
func (w *watcher) seek(since string, view *shard.View) error {
	now := view.Version()
	// HidesExpired serves as a test for level 2, which also added the origin to tokens.
	if view.HidesExpired() {
		w.origins = []uint64{view.Origin()}
	}
	switch since {
	case kv.SinceStart:
		return nil
	case kv.SinceNow:
		w.at = position{table: w.table.rows(), version: now}
		return nil
	}
	body, err := watchToken.Unwrap(w.table.name, since)
	if err != nil {
		return err
	}
	var t resumeToken
	switch err := codec.Decode(body, t.code); {
	case err == nil && len(t.origins) > 0 && t.origins[0] != view.Origin():
	case err != nil || t.version > now && !w.isLocal:
		return fmt.Errorf("%w: it is not of this cluster; watch since %q", kv.ErrBadToken, kv.SinceStart)
	case t.table != w.table.rows() && t.version > now: // the local replica is behind
		return kv.ErrNotReady
	case t.table == w.table.rows():
		w.at = t.position
	}
	w.isResumed = true
	return nil
}

// advance waits for changes, and emits all that the local replica has.
func (w *watcher) advance(ctx context.Context) error {
	reply := w.store.clock.Call(ctx, w.nextCall())
	if reply.Err != nil {
		return cmp.Or(ctx.Err(), reply.Err)
	}
	w.catchUp(reply.View, reply.Unchanged)
	reply.View.Close()
	if w.err != nil || w.isLocal || reply.Staleness <= suspectStaleness {
		return nil //nolint:nilerr // the caller reports w.err after the earlier changes
	}
	return w.confirm(ctx, max(maxStaleness-reply.Staleness, suspectStaleness))
}

// nextCall returns the local read that waits for whatever the watcher needs next.
func (w *watcher) nextCall() strong.Call {
	call := strong.Call{Shard: strong.Data, Timeout: strong.DefaultTimeout, Read: strong.Read{Local: true}}
	switch {
	case w.isSynced:
		call.Watch = w.keys
	case w.at.key != "":
		call.Read.AtLeast = w.at.version + 1
	default:
		call.Read.AtLeast = w.at.version
	}
	return call
}

// catchUp emits the changes in a view that the watcher has not seen. The parameter unchanged is a
// version up to which nothing relevant has changed.
func (w *watcher) catchUp(view *shard.View, unchanged shard.Version) {
	var err error
	if w.at.table != 0 {
		w.at.version = max(w.at.version, unchanged)
		err = view.Changes(w.at.version, w.change)
	}
	if errors.Is(w.err, errDiscarded) {
		w.err = cmp.Or(w.checkRecord(w.store.liveRecord(view, w.table.name)), kv.ErrNoTable)
	}
	if w.at.table == 0 || w.isResumed && !w.isSynced && errors.Is(err, kv.ErrCompacted) {
		w.at = position{}
		err = w.restart(view)
	}
	w.fail(err)
	switch w.at = (position{table: w.table.rows(), version: view.Version()}); {
	case !w.isSynced:
		w.isSynced = w.emit(kv.Change{Mark: kv.Synced})
	case w.at.version > w.tokenVersion && w.store.clock.Now()-w.tokenAt >= progressInterval:
		w.emit(kv.Change{Mark: kv.Progressed})
	}
}

// confirm fails unless a majority answers in time. Without it, a watch on a node that is cut off
// would look like a watch on keys that nobody writes.
func (w *watcher) confirm(ctx context.Context, timeout time.Duration) error {
	reply := w.store.clock.Call(ctx, strong.Call{Shard: strong.Data, Timeout: timeout})
	if reply.Err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("this node may be missing changes, so watch at another one since the last token: %w", reply.Err))
	}
	reply.View.Close()
	return nil
}

// restart emits all entries. Resuming from one of their tokens causes another restart, because a
// scan cannot be continued on a different view.
func (w *watcher) restart(view *shard.View) error {
	if err := w.checkRecord(w.store.liveRecord(view, w.table.name)); err != nil {
		return err
	}
	w.emit(kv.Change{Mark: kv.Restarted})
	if w.isLocal {
		view = view.Share().AsOf(w.store.clock.shardTime())
		defer view.Close()
	}
	return view.Scan(spanOf(w.table.rows(), w.Range), store.Ascending, w.emitEntry)
}

// change processes one entry of the shard's change log, and reports whether the watch continues.
func (w *watcher) change(e shard.Entry) bool {
	switch {
	case e.Key == published.Key(w.table.name):
		w.fail(w.follow(e))
		return w.err == nil
	case e.Key.Table() != w.table.rows() || e.Version == w.at.version+1 && e.Key.Name() <= w.at.key:
		return true
	case e.Fate == shard.Discarded: // the table was dropped or transformed a while ago
		w.fail(errDiscarded)
		return false
	}
	w.at.version, w.at.key = e.Version-1, e.Key.Name()
	return w.emitEntry(e)
}

// errWatchReplaced ends the watch of a table whose name now belongs to another one.
var errWatchReplaced = reword.As("the table was restored, or dropped and created again: watch it again from the start", kv.ErrNoTable)

// checkRecord returns an error unless a record was read, and still has the rows that are watched.
func (w *watcher) checkRecord(t record, err error) error {
	switch {
	case err != nil:
		return err
	case t.number != w.table.number:
		return errWatchReplaced
	case t.rows() != w.table.rows():
		return errTransformed
	}
	return nil
}

// follow handles a change to the table's record. It returns an error if the watch cannot continue.
func (w *watcher) follow(e shard.Entry) error {
	var t record
	err := decode(e, t.code)
	if err := w.checkRecord(t, err); err != nil {
		return err
	}
	if t.isCeded {
		return errCeded
	}
	w.table = t
	return nil
}

// emitEntry yields an entry if the watch selects it, and reports whether the watch continues.
func (w *watcher) emitEntry(e shard.Entry) bool {
	exists, isMatch := e.Fate == shard.Stored, w.MatchKey(e.Key.Name())
	if exists && isMatch {
		e.Value, isMatch = w.table.narrow(e.Value, w.MatchValue)
	}
	if !isMatch {
		return true
	}
	memory, bytes := w.store.newReservation(), len(e.Value)
	defer memory.release()
	if e.Previous != nil {
		bytes += len(e.Previous.Value)
	}
	if err := memory.keep(bytes); err != nil { // it would be held for as long as the reader takes
		w.fail(err)
		return false
	}
	return w.emit(kv.Change{Entry: w.store.entry(w.table.row(e, exists)), Deleted: !exists, Previous: w.table.previousOf(e)})
}

// emit yields a change unless the watch has ended, and reports whether it continues.
func (w *watcher) emit(c kv.Change) bool {
	c.Table, c.Token = w.table.name, watchToken.Wrap(w.table.name, codec.Encode(new(w.token()).code))
	if w.tokenAt, w.tokenVersion = w.store.clock.Now(), w.at.version; w.err == nil && !w.yield(c, nil) {
		w.err = errReaderStopped
	}
	return w.err == nil
}

func (w *watcher) fail(err error) { w.err = cmp.Or(w.err, err) }
