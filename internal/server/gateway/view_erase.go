package gateway

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// Eraser is a store that can delete keys together with the copies of their old values. The methods have the
// meaning of those of kvnode.Node.
type Eraser interface {
	Erase(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error)
	EraseTable(ctx context.Context, name string) error
}

// PrefixEraser is an Eraser that can also erase a prefix.
type PrefixEraser interface {
	ErasePrefix(ctx context.Context, table, prefix string, opts ...kv.WriteOption) (int, error)
}

// ErasePrefix implements [PrefixEraser]. Whoever may write the prefix as a key may write all keys that begin with it.
func (v View) ErasePrefix(ctx context.Context, table, prefix string, opts ...kv.WriteOption) (int, error) {
	if err := v.checkKeys(ctx, Erase, table, prefix); err != nil {
		return 0, err
	}
	if err := v.admitErasure(table, []string{prefix}, timePerPrefixErasure); err != nil {
		return 0, err
	}
	store, ok := v.gateway.store.Eraser.(PrefixEraser)
	if !ok {
		return 0, ErrNotImplemented
	}
	return store.ErasePrefix(v.asWriter(ctx), table, prefix, opts...)
}

// Erase implements [Eraser]. It needs the same right as Delete, but an end user must own the keys' spaces.
func (v View) Erase(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	if err := v.checkKeys(ctx, Erase, table, keys...); err != nil {
		return kv.Written{}, err
	}
	if err := v.admitErasure(table, keys, timePerErasure); err != nil {
		return kv.Written{}, err
	}
	return v.gateway.store.Erase(v.asWriter(ctx), table, keys, opts...)
}

// EraseTable implements [Eraser]. It needs the same right as ClearTable.
func (v View) EraseTable(ctx context.Context, name string) error {
	if err := v.check(ClearTable, name); err != nil {
		return err
	}
	return v.gateway.store.EraseTable(v.asWriter(ctx), name)
}

func (notImplemented) Erase(context.Context, string, []string, ...kv.WriteOption) (kv.Written, error) {
	return kv.Written{}, ErrNotImplemented
}

func (notImplemented) EraseTable(context.Context, string) error { return ErrNotImplemented }
