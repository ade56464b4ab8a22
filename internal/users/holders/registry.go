package holders

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/listeners"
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
	return fmt.Errorf("%w: this server has not read who holds the records of the table %s: try again, at a node rather than a read replica",
		kv.ErrNotReady, table)
}

// Node is what a Registry needs of the node that it runs in.
type Node interface {
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)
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
	for token := kv.SinceStart; ctx.Err() == nil; {
		var err error
		token, err = watch(ctx, node, t, token)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			t.dropEnded()
			continue
		case errors.Is(err, kv.ErrNoTable):
			t.apply(&kv.Change{Mark: kv.Restarted})
			t.apply(&kv.Change{Mark: kv.Synced})
			token = kv.SinceStart
		case !errors.Is(err, kv.ErrOverloaded):
			token = kv.SinceStart // the table may have been restored, and the token be of the earlier one
		}
		wait.Sleep(ctx, retryInterval)
	}
}

// watch returns the token from which the next one continues.
func watch(ctx context.Context, node Node, t *Table, token string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchPeriod)
	defer cancel()
	changes, err := node.WatchSince(ctx, t.name, kv.Pattern{Key: "*/"}, token)
	if err != nil {
		return token, err
	}
	isSynced := false
	for c, err := range changes {
		if err != nil {
			return token, err
		}
		t.apply(&c)
		if isSynced = isSynced || c.Mark == kv.Synced; isSynced && c.Token != "" {
			token = c.Token
		}
	}
	return token, ctx.Err()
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
