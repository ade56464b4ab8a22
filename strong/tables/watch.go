package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

const (
	watchToken backend.TokenKind = 'c'
	// progressInterval is how often a watcher gets a newer token while only other keys change.
	progressInterval = 5 * time.Second
)

// errLeft ends a watch whose reader has left the loop.
var errLeft = errors.New("the watcher has left")

// position is how far a watcher is. The zero value is before all entries.
type position struct {
	table shard.Table
	// It has all changes up to version, and those of the next one up to key.
	version shard.Version
	key     string
}

func (p *position) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &p.table)
	codec.Number(c, &p.version)
	codec.Bytes(c, &p.key)
}

// Watch is WatchSince from now on, without marks.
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

// WatchSince yields every change after a token once, by version and then by key; see [kv.Resumer].
// It ends with kv.ErrCompacted when the change log no longer has the next one.
func (s *Store) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	selection, err := backend.Select(table, kv.Query{Pattern: p})
	if err != nil {
		return nil, err
	}
	w := &watcher{store: s, Selection: selection}
	err = s.read(ctx, table, func(view *shard.View, t record) error {
		w.table = t
		return w.place(since, view.Version(), kv.TermsOf(ctx).Local)
	})
	if err != nil {
		return nil, err
	}
	return func(yield func(kv.Change, error) bool) {
		for w.yield = yield; w.err == nil; {
			w.fail(w.advance(ctx))
		}
		if errors.Is(w.err, kv.ErrCompacted) {
			w.err = fmt.Errorf("%w; a watch since %q does both", w.err, kv.SinceStart)
		}
		if !errors.Is(w.err, errLeft) {
			yield(kv.Change{}, w.err)
		}
	}, nil
}

type watcher struct {
	backend.Selection
	store    *Store
	table    record
	at       position
	isSynced bool
	// told is when it was last given a token.
	told  time.Duration
	yield func(kv.Change, error) bool
	err   error
}

func (w *watcher) place(since string, now shard.Version, mayLag bool) error {
	switch since {
	case kv.SinceStart:
		return nil
	case kv.SinceNow:
		w.at = position{table: w.table.number, version: now}
		return nil
	}
	body, err := watchToken.Unwrap(w.table.name, since)
	switch {
	case err != nil:
		return err
	case codec.Decode(body, w.at.code) != nil || w.at.version > now && !mayLag:
		return fmt.Errorf("%w: it is not of this cluster; watch since %q", kv.ErrBadToken, kv.SinceStart)
	case w.at.table > w.table.number:
		return kv.ErrNotReady
	case w.at.table < w.table.number:
		w.at = position{}
	}
	return nil
}

// advance waits for news, and tells all that this node has.
func (w *watcher) advance(ctx context.Context) error {
	wanted := w.at.version
	if w.isSynced || w.at.key != "" {
		wanted++
	}
	view, _, err := w.store.data.View(ctx, strong.Read{Local: true, AtLeast: wanted})
	if errors.Is(err, kv.ErrNoQuorum) { // nothing has changed in time
		return ctx.Err()
	}
	if err != nil {
		return err
	}
	defer view.Close()
	if w.at.table == 0 {
		w.fail(w.restart(view))
	} else {
		w.fail(view.Changes(w.at.version, w.change))
	}
	switch w.at = (position{table: w.table.number, version: view.Version()}); {
	case !w.isSynced:
		w.isSynced = w.tell(kv.Change{Mark: kv.Synced})
	case w.store.clock.Now()-w.told >= progressInterval:
		w.tell(kv.Change{Mark: kv.Progressed})
	}
	return nil
}

// restart tells all entries. Their tokens begin anew: no other view has just these.
func (w *watcher) restart(view *shard.View) error {
	if t, err := w.store.liveRecord(view, w.table.name); err != nil || t.number != w.table.number {
		return cmp.Or(err, kv.ErrNoTable)
	}
	w.tell(kv.Change{Mark: kv.Restarted})
	return view.Scan(spanOf(w.table.number, w.Range), store.Ascending, w.show)
}

func (w *watcher) change(e shard.Entry) bool {
	switch {
	case e.Key == published.Key(w.table.name):
		w.fail(w.follow(e))
		return w.err == nil
	case e.Key.Table() != w.table.number || e.Version == w.at.version+1 && e.Key.Name() <= w.at.key:
		return true
	}
	w.at.version, w.at.key = e.Version-1, e.Key.Name()
	return w.show(e)
}

// follow takes a later record of the table's name, which is its drop unless only options have changed.
func (w *watcher) follow(e shard.Entry) error {
	var t record
	if err := decode(e, t.code); err != nil || t.number != w.table.number {
		return cmp.Or(err, kv.ErrNoTable)
	}
	if t.isCeded {
		return errCeded
	}
	w.table = t
	return nil
}

func (w *watcher) show(e shard.Entry) bool {
	exists := e.Fate == shard.Stored
	if !w.MatchKey(e.Key.Name()) || exists && !w.MatchValue(e.Value) {
		return true
	}
	return w.tell(kv.Change{Entry: w.store.entry(w.table.row(e, exists)), Deleted: !exists})
}

// tell yields unless the watch has ended, and reports whether it goes on.
func (w *watcher) tell(c kv.Change) bool {
	c.Table, c.Token = w.table.name, watchToken.Wrap(w.table.name, codec.Encode(w.at.code))
	if w.told = w.store.clock.Now(); w.err == nil && !w.yield(c, nil) {
		w.err = errLeft
	}
	return w.err == nil
}

func (w *watcher) fail(err error) { w.err = cmp.Or(w.err, err) }
