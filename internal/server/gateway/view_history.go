package gateway

import (
	"cmp"
	"context"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// timePerQuery and timePerEdit estimate the work of a listing, at all members together. A clock would also count the
// waits for the network.
const timePerQuery, timePerEdit = 500 * time.Microsecond, 20 * time.Microsecond

// History implements [Store]. It needs the right to read the key.
func (v View) History(ctx context.Context, table, key string, q kv.HistoryQuery) (page kv.HistoryPage, err error) {
	if err := v.checkKeys(ctx, History, table, key); err != nil {
		return page, err
	}
	err = v.readInTurn(ctx, func() (spent time.Duration, err error) {
		page, err = v.gateway.store.History(v.withUndoLimiter(ctx, table), table, key, q)
		for _, e := range page.Edits {
			spent += timePerEdit
			if e.Group != nil {
				spent += time.Duration(e.Group.Count) * timePerEdit
			}
		}
		return spent, err
	})
	return page, err
}

// Revision implements [Store]. It needs the right to read the key.
func (v View) Revision(ctx context.Context, table, key, id string) (r kv.Revision, err error) {
	if err := v.checkKeys(ctx, History, table, key); err != nil {
		return r, err
	}
	err = v.readInTurn(ctx, func() (_ time.Duration, err error) {
		r, err = v.gateway.store.Revision(ctx, table, key, id)
		return time.Duration(len(r.Base)+len(r.Value)) * timePerByte, err
	})
	return r, err
}

// Trash implements [Store]. It needs the right to read all keys with the query's prefix.
func (v View) Trash(ctx context.Context, table string, q kv.TrashQuery) (page kv.TrashPage, err error) {
	if err := v.checkQuery(ctx, History, table, kv.Query{Prefix: q.Prefix}); err != nil {
		return page, err
	}
	err = v.readInTurn(ctx, func() (_ time.Duration, err error) {
		const rowsPerKey = 4
		page, err = v.gateway.store.Trash(ctx, table, q)
		return time.Duration(len(page.Keys)) * rowsPerKey * timePerEdit, err
	})
	return page, err
}

// Edits implements [Store]. It needs the right to read all keys. An end user's other reads do not wait for it.
func (v View) Edits(ctx context.Context, table string, q kv.EditFeedQuery) (kv.EditFeedPage, error) {
	if err := v.check(History, table); err != nil {
		return kv.EditFeedPage{}, err
	}
	if err := v.readInTurn(ctx, func() (time.Duration, error) { return 0, nil }); err != nil {
		return kv.EditFeedPage{}, err
	}
	page, err := v.gateway.store.Edits(ctx, table, q)
	if v.user.IsEndUser() {
		var spent time.Duration
		for i := range page.Edits {
			spent += timePerEdit + time.Duration(len(page.Edits[i].Base)+len(page.Edits[i].Value))*timePerByte
		}
		v.gateway.users.ChargeCPU(v.limited(), spent)
	}
	return page, err
}

// readInTurn runs an end user's reads one at a time, and charges for them.
func (v View) readInTurn(ctx context.Context, read func() (spent time.Duration, _ error)) error {
	if !v.user.IsEndUser() {
		_, err := read()
		return err
	}
	p, err := v.planWrites(0)
	if err != nil {
		return err
	}
	endTurn, err := p.TakeTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	spent, err := read()
	p.Charge(timePerQuery + spent)
	return err
}

// Version implements [Store]. It needs the right to read the key.
func (v View) Version(ctx context.Context, table, key string, q kv.VersionQuery) (value []byte, err error) {
	if err := v.checkKeys(ctx, History, table, key); err != nil {
		return nil, err
	}
	// The replay calls the handler, which takes the user's turn by itself.
	if err := v.readInTurn(ctx, func() (time.Duration, error) { return 0, nil }); err != nil {
		return nil, err
	}
	return v.gateway.store.Version(v.withUndoLimiter(v.asWriter(ctx), table), table, key, q)
}

// Undo implements [Store]. It needs the right to write the key.
func (v View) Undo(ctx context.Context, table, key, id string) (undone kv.Undone, err error) {
	err = v.rewrite(ctx, table, key, func(ctx context.Context) (err error) {
		undone, err = v.gateway.store.Undo(ctx, table, key, id)
		return err
	})
	return undone, err
}

// GoBack implements [Store]. It needs the right to write the key.
func (v View) GoBack(ctx context.Context, table, key string, q kv.VersionQuery) (changed bool, err error) {
	err = v.rewrite(ctx, table, key, func(ctx context.Context) (err error) {
		changed, err = v.gateway.store.GoBack(ctx, table, key, q)
		return err
	})
	return changed, err
}

// RestoreEdit implements [Store]. It needs the right to write the key.
func (v View) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, err error) {
	err = v.rewrite(ctx, report.Table, report.Key, func(ctx context.Context) (err error) {
		changed, err = v.gateway.store.RestoreEdit(ctx, report)
		return err
	})
	return changed, err
}

// rewrite runs a write whose value the node computes, within the user's rights and limits.
func (v View) rewrite(ctx context.Context, table, key string, write func(context.Context) error) error {
	if err := v.checkKeys(ctx, Undo, table, key); err != nil {
		return err
	}
	if !v.user.IsEndUser() {
		return write(v.asWriter(ctx))
	}
	_, err := v.writeLimited(ctx, []plannedWrite{{table: table, key: key}}, func(ctx context.Context) (kv.Written, error) {
		return kv.Written{}, write(v.withUndoLimiter(ctx, table))
	})
	return err
}

// UndoAll implements [Store]. It needs the right to write the key, or all keys with the prefix, also for a preview.
func (v View) UndoAll(ctx context.Context, table string, q kv.UndoQuery) (kv.UndoPage, error) {
	if err := v.checkKeys(ctx, Undo, table, cmp.Or(q.Key, q.Prefix)); err != nil {
		return kv.UndoPage{}, err
	}
	if !v.user.IsEndUser() {
		return v.gateway.store.UndoAll(v.asWriter(ctx), table, q)
	}
	endTurn, err := v.gateway.bulkUndos.Take(ctx, v.user.Name())
	if err != nil {
		return kv.UndoPage{}, err
	}
	defer endTurn()
	if err := v.readInTurn(ctx, func() (time.Duration, error) { return 0, nil }); err != nil {
		return kv.UndoPage{}, err
	}
	return v.gateway.store.UndoAll(v.withUndoLimiter(v.asWriter(ctx), table), table, q)
}

// withUndoLimiter makes an end user pay for the edits that the history reads.
func (v View) withUndoLimiter(ctx context.Context, table string) context.Context {
	if !v.user.IsEndUser() {
		return ctx
	}
	return caller.WithKeyLimiter(ctx, undoLimiter{v, table})
}

// undoLimiter implements caller.KeyLimiter for an end user.
type undoLimiter struct {
	view  View
	table string
}

func (l undoLimiter) WriteKey(ctx context.Context, key string, write func(context.Context) error) error {
	if err := l.view.checkKeys(ctx, Undo, l.table, key); err != nil { // the user may have been removed meanwhile
		return err
	}
	// It is planned as a delete, which needs no room, until AdmitValue is told of a value.
	_, err := l.view.writeLimited(ctx, []plannedWrite{{table: l.table, key: key, size: -1}}, func(ctx context.Context) (kv.Written, error) {
		return kv.Written{}, write(ctx)
	})
	return err
}

func (l undoLimiter) ChargeRead(rows, bytes int) {
	const timePerRow = 2 * time.Microsecond
	l.view.gateway.users.ChargeCPU(l.view.limited(), time.Duration(rows)*timePerRow+time.Duration(bytes)*timePerByte)
}

// AdmitValue implements caller.ValueAdmitter.
func (p *writePlan) AdmitValue(ctx context.Context, size int) error {
	return p.grow(ctx, p.writes[0], int64(size))
}
