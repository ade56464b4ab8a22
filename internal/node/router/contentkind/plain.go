package contentkind

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// plainCopies is the number of copies of a table that the node creates for the plain HTTP API.
const plainCopies = 3

// createPlainTable creates that table if it is missing. The node is ready after the first attempt,
// since the table may have to wait for other members.
func (l *Link) createPlainTable(ctx context.Context) {
	name, becomeReady := l.kind.cfg.PlainTable, sync.OnceFunc(func() { close(l.isReady) })
	l.retry(ctx, func() error {
		defer becomeReady()
		if exists, _ := l.engine.Whose(name); exists || name == "" {
			return nil
		}
		if _, err := l.kind.cfg.CreateTable(ctx, name, kv.TableOptions{Copies: plainCopies}); err != nil {
			return fmt.Errorf("--plain-table %s needs an eventual table, and the node keeps trying to create it: %w", name, err)
		}
		return nil
	})
}

// PlainTable returns the table of the plain HTTP API, or nil if there is none.
func (l *Link) PlainTable() valueio.PlainTable {
	if l.kind.cfg.PlainTable == "" {
		return nil
	}
	return plainTable{link: l, name: l.kind.cfg.PlainTable}
}

// plainTable is a content table or an ordinary eventual one.
type plainTable struct {
	link *Link
	name string
}

func (p plainTable) Name() string { return p.name }

func (p plainTable) Exists() bool {
	isOwn, _ := p.link.engine.Whose(p.name)
	return isOwn
}

// route decides the kind of table once for a whole request. The Table is nil for an ordinary one.
func (p plainTable) route(ctx context.Context) (context.Context, *Table) {
	if o, isContent := p.link.source.Options(p.name); isContent {
		return source.WithReferences(ctx), &Table{link: p.link, options: o}
	}
	return ctx, nil
}

func (p plainTable) Open(ctx context.Context, key string) (valueio.Opened, error) {
	ctx, t := p.route(ctx)
	e, err := p.link.engine.Get(ctx, p.name, key)
	if err != nil {
		return valueio.Opened{}, err
	}
	v := valueio.Opened{ReadSeekCloser: valueio.FromBytes(e.Value), Entry: kv.Entry{Key: key, Content: p.contentOf(t, e)}}
	if t != nil {
		v.ReadSeekCloser, err = p.link.open(ctx, e.Value)
	}
	return v, err
}

// contentOf returns nil for an absent key. Here and below, t is the result of route.
func (p plainTable) contentOf(t *Table, e kv.Entry) *kv.Content {
	if t != nil || !e.Exists() {
		return p.link.kind.hideEntry(e).Content
	}
	return p.link.kind.contentOf(e.Value)
}

func (p plainTable) Check(ctx context.Context, key string, holds valueio.Condition) error {
	ctx, t := p.route(ctx)
	_, err := p.check(ctx, t, key, holds)
	return err
}

// check returns the option that makes a write depend on the versions for which the condition is true.
func (p plainTable) check(ctx context.Context, t *Table, key string, holds valueio.Condition) ([]kv.WriteOption, error) {
	if holds == nil {
		return nil, nil
	}
	switch e, err := p.link.engine.Get(ctx, p.name, key); {
	case err != nil && !errors.Is(err, kv.ErrNotFound):
		return nil, err
	case !holds(p.contentOf(t, e)):
		return nil, kv.ErrConflict
	default:
		return []kv.WriteOption{kv.IfUnchanged(e.Context)}, nil
	}
}

// writeIf evaluates the condition again whenever the key has changed before the write.
func (p plainTable) writeIf(ctx context.Context, t *Table, key string, holds valueio.Condition, write func([]kv.WriteOption) (kv.Written, error)) (kv.Written, error) {
	for ctx.Err() == nil {
		opts, err := p.check(ctx, t, key, holds)
		if err != nil {
			return kv.Written{}, err
		}
		if written, err := write(opts); !errors.Is(err, kv.ErrConflict) {
			return written, err
		}
	}
	return kv.Written{}, ctx.Err()
}

func (p plainTable) Put(ctx context.Context, key string, value io.Reader, holds valueio.Condition) (bool, error) {
	ctx, t := p.route(ctx)
	write := func(stored []byte) (kv.Written, error) {
		return p.writeIf(ctx, t, key, holds, func(opts []kv.WriteOption) (kv.Written, error) {
			return p.link.engine.Put(ctx, p.name, []kv.KV{{Key: key, Value: stored}}, opts...)
		})
	}
	if t != nil {
		return existed(t.upload(ctx, p.name, key, value, kv.WriteOptions{}, write))
	}
	whole, err := valueio.ReadAll(value)
	if err != nil {
		return false, err
	}
	return existed(write(whole))
}

func (p plainTable) Delete(ctx context.Context, key string, holds valueio.Condition) (bool, error) {
	ctx, t := p.route(ctx)
	return existed(p.writeIf(ctx, t, key, holds, func(opts []kv.WriteOption) (kv.Written, error) {
		return p.link.engine.Delete(ctx, p.name, []string{key}, opts...)
	}))
}

func existed(w kv.Written, err error) (bool, error) { return err == nil && w.Previous[0].Exists(), err }
