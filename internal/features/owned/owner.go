package owned

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// closeTimeout limits how long an owner that stops takes to delete its rows.
const closeTimeout = 2 * time.Second

// Owner writes the rows of one node, and repairs the tables in the background until it is closed.
// It is safe for concurrent use.
type Owner struct {
	name       string
	store      Store
	stopRepair func()
	closeOnce  sync.Once

	mu     sync.Mutex // guards the fields below, and the Rows
	tables map[string]ownedTable
	// finished is closed and replaced whenever a write finishes.
	finished chan struct{}
	isClosed bool
	// problem is the error of the last repair.
	problem error
}

type ownedTable struct {
	Table

	rows *Rows
}

// StartOwner starts the owner of a name. report receives the first error of each series of failed
// repairs.
func StartOwner(name string, store Store, report func(error)) *Owner {
	o := &Owner{name: name, store: store, finished: make(chan struct{})}
	o.stopRepair = poll(o.repairAll, report)
	return o
}

// Write makes a client's write. After kv.ErrNotAcknowledged the owner keeps it, and delivers it
// later.
func (o *Owner) Write(ctx context.Context, table string, w Write) (kv.Written, error) {
	if err := w.Check(o.name); err != nil {
		return kv.Written{}, err
	}
	var t ownedTable
	err := o.retryWhileBusy(ctx, func() (err error) {
		t, err = o.beginLocked(table, w)
		return err
	})
	if err != nil {
		return kv.Written{}, err
	}
	return o.send(ctx, t, w)
}

// Problem returns the error of the last repair, or nil if the tables have the owner's rows.
func (o *Owner) Problem() (err error) {
	o.locked(func() { err = o.problem })
	return err
}

// Close refuses further writes, and deletes the rows from the tables that have a grace period. If
// that fails, the cleanup deletes them later. It is idempotent.
func (o *Owner) Close() {
	o.closeOnce.Do(func() {
		o.stopRepair()
		o.locked(func() { o.isClosed = true })
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		for _, t := range o.copiedTables() {
			_ = o.leave(ctx, t)
		}
	})
}

func (o *Owner) beginLocked(table string, w Write) (ownedTable, error) {
	if o.isClosed {
		return ownedTable{}, kv.ErrClosed
	}
	tables, err := o.refreshLocked()
	if err == nil {
		_, err = Find(tables, table)
	}
	if err != nil {
		return ownedTable{}, err
	}
	t := o.tables[table]
	if err = t.rows.Begin(w, o.roomLocked()); errors.Is(err, errFull) {
		maps.DeleteFunc(o.tables, func(_ string, t ownedTable) bool { return t.ID == 0 })
		err = t.rows.Begin(w, o.roomLocked())
	}
	return t, err
}

func (o *Owner) roomLocked() int {
	room := MaxBytes
	for _, t := range o.tables {
		room -= t.rows.bytes
	}
	return room
}

// refreshLocked lists the tables. It keeps the rows of one that is gone, with the ID 0, because it
// cannot tell a drop from a cluster that has restarted empty and is about to be restored.
func (o *Owner) refreshLocked() ([]Table, error) {
	tables, err := o.store.Tables()
	if err != nil {
		return nil, err
	}
	next := make(map[string]ownedTable, len(tables))
	for name, old := range o.tables {
		if old.rows.bytes > 0 {
			next[name] = ownedTable{rows: old.rows}
		}
	}
	for _, t := range tables {
		rows := o.tables[t.Name].rows
		if rows == nil {
			rows = NewRows()
		}
		next[t.Name] = ownedTable{t, rows}
	}
	o.tables = next
	return tables, nil
}

// copiedTables returns the tables that can be repaired now.
func (o *Owner) copiedTables() (copied []ownedTable) {
	o.mu.Lock()
	defer o.mu.Unlock()
	tables, _ := o.refreshLocked() // none, while the store is not ready
	for _, t := range tables {
		if tablerules.IsName(o.name) {
			copied = append(copied, o.tables[t.Name])
		}
	}
	return copied
}

// send makes and finishes a write that has begun.
func (o *Owner) send(ctx context.Context, t ownedTable, w Write) (kv.Written, error) {
	written, err := o.store.Write(ctx, t.Table, w)
	o.mu.Lock()
	defer o.mu.Unlock()
	t.rows.Finish(w, err)
	close(o.finished)
	o.finished = make(chan struct{})
	return written, err
}

func (o *Owner) repairAll(ctx context.Context) (hasTables bool, err error) {
	tables := o.copiedTables()
	for _, t := range tables {
		version, isDue := o.store.Version(t.Table), false
		if o.locked(func() { isDue = t.rows.BeginCompare(version) }); isDue {
			err = errors.Join(err, o.repair(ctx, t, Copy{}, kv.AckLocal))
		}
	}
	o.locked(func() { o.problem = err })
	return len(tables) > 0, err
}

// repair reads the local copy into c, and writes what differs.
func (o *Owner) repair(ctx context.Context, t ownedTable, c Copy, ack kv.AckLevel) error {
	err := o.store.Scan(ctx, t.Table, kv.Query{Prefix: prefixOf(o.name)}, c.Add)
	o.locked(func() { t.rows.Compare(c, err) })
	for ; err == nil; err = cmp.Or(err, ctx.Err()) {
		w, ok := Write{}, false
		if o.locked(func() { w, ok = t.rows.BeginRepair() }); !ok {
			return nil
		}
		w.Options.Ack = ack
		_, err = o.send(kv.WithCallOptions(ctx, kv.CallOptions{OmitPrevious: true}), t, w)
	}
	return fmt.Errorf("repair the rows of %s in table %s: %w", o.name, t.Name, err)
}

// leave makes the last repair of a table, once the clients' writes have finished.
func (o *Owner) leave(ctx context.Context, t ownedTable) error {
	c := Copy{}
	err := o.retryWhileBusy(ctx, func() error {
		if len(t.rows.busy) > 0 {
			return errBusy
		}
		if t.Grace != kv.Forever {
			t.rows.Withdraw(c)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return o.repair(ctx, t, c, kv.AckAll)
}

// retryWhileBusy calls try with the lock held, and again after each write until it is not errBusy.
func (o *Owner) retryWhileBusy(ctx context.Context, try func() error) error {
	for {
		o.mu.Lock()
		finished, err := o.finished, try()
		o.mu.Unlock()
		if !errors.Is(err, errBusy) {
			return err
		}
		select {
		case <-finished:
		case <-ctx.Done():
			return fmt.Errorf("%w: nothing was written, try again: %w", err, ctx.Err())
		}
	}
}

func (o *Owner) locked(do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
}
