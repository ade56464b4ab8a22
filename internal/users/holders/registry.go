package holders

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/listeners"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// retryInterval is the pause after a watch has failed, as when its table does not exist yet.
	retryInterval = 250 * time.Millisecond
	// watchPeriod is how long one watch lasts. The former holders whose time has passed are freed between two.
	watchPeriod = 10 * time.Minute
)

func notReadyError(table string) error {
	return reword.As("not ready: this server has not read yet who holds the records of the table "+table+": try again", kv.ErrNotReady)
}

// Node is what a Registry needs of the node that it runs in.
type Node interface {
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)
	// Epoch identifies an eventual table, and changes when that is restored or created again. It is 0 if there is none.
	// isKnown is false while the node is not ready. It must be cheap.
	Epoch(table string) (epoch uint64, isKnown bool)
	Now() time.Time
}

// Template is a held prefix, which may contain claims. Package issuer implements it.
type Template interface {
	String() string
	// PrefixOf returns the prefix of a key to which the template expands for some token.
	PrefixOf(key string) (prefix string, ok bool)
}

// Registry has the tables of records that the users file names. The zero Registry is ready, and safe for concurrent use.
type Registry struct {
	listeners listeners.ByName
	running   atomic.Pointer[running]

	mu     sync.RWMutex // guards tables
	tables map[string]*followed
}

// running is the state of a Registry between Start and the end of its watches.
type running struct {
	node  Node
	ctx   context.Context //nolint:containedctx // it ends the watches that a later Configure starts
	tasks sync.WaitGroup
}

type followed struct {
	table     *Table
	templates []Template
	stop      context.CancelFunc // nil until its watch has started
}

// Configure sets the held prefixes of each table. A table whose prefixes stay the same keeps its holders.
func (r *Registry) Configure(templates map[string][]Template) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := map[string]*followed{}
	for name, all := range templates {
		old := r.tables[name]
		if old != nil && slices.EqualFunc(old.templates, all, func(a, b Template) bool { return a.String() == b.String() }) {
			next[name] = old
		} else {
			next[name] = &followed{table: newTable(name, r), templates: all}
		}
	}
	for name, old := range r.tables {
		if next[name] != old && old.stop != nil {
			old.stop()
		}
	}
	r.tables = next
	r.startWatchesLocked()
}

// Start watches the tables at a node, until stop is called. Without it, as at a read replica, no table becomes ready.
func (r *Registry) Start(node Node) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	run := &running{node: node, ctx: ctx}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running.Store(run)
	r.startWatchesLocked()
	return func() {
		r.mu.Lock()
		cancel()
		r.mu.Unlock()
		run.tasks.Wait()
	}
}

func (r *Registry) startWatchesLocked() {
	run := r.running.Load()
	if run == nil || run.ctx.Err() != nil {
		return
	}
	for _, f := range r.tables {
		if f.stop == nil {
			var ctx context.Context
			ctx, f.stop = context.WithCancel(run.ctx)
			run.tasks.Go(func() { follow(ctx, run.node, f.table) })
		}
	}
}

// follow keeps a table's holders up to date until ctx is done.
func follow(ctx context.Context, node Node, t *Table) {
	for w := (watcher{node: node, table: t}); ctx.Err() == nil; {
		if err := w.watch(ctx); errors.Is(err, context.DeadlineExceeded) {
			t.dropEnded()
		} else {
			wait.Sleep(ctx, retryInterval)
		}
	}
}

// watcher has what one watch of a table passes on to the next.
type watcher struct {
	node  Node
	table *Table
	// token is empty, or resumes the table with this epoch.
	token string
	epoch uint64
}

func (w *watcher) watch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, watchPeriod)
	defer cancel()
	name := w.table.name
	epoch, isKnown := w.node.Epoch(name)
	switch {
	case !isKnown:
		return kv.ErrNotReady
	case epoch == 0:
		w.table.beginReading()
		w.table.finishReading(0)
		return kv.ErrNoTable
	case epoch != w.epoch:
		w.epoch = epoch
		w.token = ""
	}
	changes, err := w.node.WatchSince(ctx, name, kv.Pattern{Key: "*/"}, cmp.Or(w.token, kv.SinceStart))
	if err != nil {
		w.token = "" // it may be the cause
		return err
	}
	if current, _ := w.node.Epoch(name); current != epoch {
		return kv.ErrNotReady // the table has just been replaced, and the watch may be of either
	}
	return w.apply(changes)
}

func (w *watcher) apply(changes iter.Seq2[kv.Change, error]) error {
	isSynced := false
	for c, err := range changes {
		switch {
		case err != nil:
			return err
		case c.Mark == kv.Restarted:
			w.token = "" // a watch that resumed in the middle of the keys would miss the others
			w.table.beginReading()
		case c.Mark == kv.Synced:
			isSynced = true
			w.table.finishReading(w.epoch)
		case c.Mark == "":
			w.table.applyEntry(&c)
		}
		if isSynced && c.Token != "" {
			w.token = c.Token
		}
	}
	return nil
}

// Table returns the holders of a table that Configure has named.
func (r *Registry) Table(name string) *Table {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.tables[name].table
}

// Watch calls changed whenever a user gains or loses a role in a record, until stop is called. It is not called when
// the time of a former holder passes.
func (r *Registry) Watch(user string, changed func()) (stop func()) {
	return r.listeners.Add(user, changed)
}

// Bytes returns about how much memory the holders take.
func (r *Registry) Bytes() (total int64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, f := range r.tables {
		total += f.table.bytes.Load()
	}
	return total
}

func (r *Registry) notify(users map[string]bool) {
	for user := range users {
		r.listeners.Notify(user)
	}
}

// now returns the node's time in Unix milliseconds.
func (r *Registry) now() int64 {
	if run := r.running.Load(); run != nil {
		return run.node.Now().UnixMilli()
	}
	return 0 // no table has a record yet
}

// IsRecord reports whether a key is that of a record, under the held prefix of any token.
func (r *Registry) IsRecord(table, key string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	f := r.tables[table]
	return f != nil && slices.ContainsFunc(f.templates, func(t Template) bool {
		prefix, hasPrefix := t.PrefixOf(key)
		record, _ := RecordOf(prefix, key)
		return hasPrefix && record == key
	})
}
