package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/changes"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

var _ kv.Resumer = (*Engine)(nil)

// progressInterval is how often at most a watch that has nothing to show tells a newer token.
const progressInterval = 10 * time.Second

var errWatchOverloaded = fmt.Errorf("%w: this watch did not keep up with the changes; read the entries, and watch again", ErrOverloaded)

// watchCounts counts a node's watchers.
type watchCounts struct {
	open       atomic.Int64
	overloaded atomic.Uint64
}

// Watch yields the keys that a pattern selects as they change: each key's newest state, not every
// state in between. It has subscribed when it returns; the subscription ends with ctx or with the
// iteration, which can be run once. It ends with ErrOverloaded when the reader does not keep up, with
// ErrNoTable when the table is dropped, with ErrClosed when the node closes, and with the context's
// error.
func (e *Engine) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	all, err := e.WatchSince(ctx, table, p, kv.SinceNow)
	return func(yield func(Change, error) bool) {
		if err != nil {
			yield(Change{}, err)
			return
		}
		all(func(c Change, err error) bool { return c.Mark != "" || yield(c, err) })
	}
}

// WatchSince is Watch from a token on; see [kv.Resumer]. It waits up to two seconds for what the
// token's watcher has seen and this node lacks.
func (e *Engine) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	s, err := backend.Select(table, kv.Query{Pattern: p, AnyOrder: true})
	if err != nil {
		return nil, err
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return nil, err
	}
	f, err := e.openFeed(t, s, since, func(from changes.Position) *resumption { return e.resume(ctx, t, from) })
	if err != nil {
		return nil, err
	}
	e.core.store.watches.open.Add(1)
	end := sync.OnceFunc(func() {
		f.reader.Close()
		e.core.store.watches.open.Add(-1)
	})
	unsubscribe := context.AfterFunc(ctx, end)
	return func(yield func(Change, error) bool) {
		defer end()
		defer unsubscribe()
		w := watch{feed: f, yield: yield}
		if err := w.run(ctx); err != nil {
			yield(Change{}, err)
		}
	}, nil
}

// watch hands a feed to a reader, and waits when it has nothing.
type watch struct {
	*feed

	yield     func(Change, error) bool
	lastToken string           // the last token
	progress  <-chan time.Time // nil unless there may be a newer one
}

// run returns nil when the reader has had enough.
func (w *watch) run(ctx context.Context) error {
	for {
		news, err := w.drain(func(key string, mark kv.WatchMark) bool { return w.deliver(ctx, key, mark) })
		if err = w.finalError(ctx, err); err != nil || news == nil {
			return err
		}
		if !w.await(ctx, news) {
			return w.finalError(ctx, ErrClosed)
		}
	}
}

// deliver reports whether the reader wants more.
func (w *watch) deliver(ctx context.Context, key string, mark kv.WatchMark) bool {
	if ctx.Err() != nil {
		return false
	}
	c, isShown := w.change(ctx, key, mark)
	if c.Deleted && w.engine.core.store.isRenamed(w.table) { // the key may only have moved
		w.yield(Change{}, ErrNoTable)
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

// await reports whether there is news.
func (w *watch) await(ctx context.Context, news <-chan struct{}) bool {
	if w.progress == nil {
		w.progress = time.After(progressInterval)
	}
	for {
		select {
		case <-news:
			return true
		case <-w.progress:
			if w.progress = nil; !w.deliver(ctx, "", kv.Progressed) {
				return false
			}
		case <-ctx.Done():
			return false
		case <-w.engine.ctx.Done():
			return false
		}
	}
}

// finalError is what the reader is told of the end of a feed, or of its context.
func (w *watch) finalError(ctx context.Context, err error) error {
	switch {
	case w.yield == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("watch: %w", ctx.Err())
	case err != nil && w.engine.ctx.Err() != nil:
		return ErrClosed
	case errors.Is(err, ErrOverloaded):
		w.engine.core.store.watches.overloaded.Add(1)
	}
	return err
}
