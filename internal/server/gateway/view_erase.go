package gateway

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// ErasePrefix implements [Store]. Whoever may write the prefix as a key may write all keys that begin with it.
func (v View) ErasePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (int, error) {
	if err := v.checkKeys(ctx, Erase, table, prefix); err != nil {
		return 0, err
	}
	if err := v.admitErasure(table, []string{prefix}, timePerPrefixErasure); err != nil {
		return 0, err
	}
	return v.gateway.store.ErasePrefix(v.asWriter(ctx), table, prefix, o)
}

// Erase implements [Store]. It needs the same right as Delete, but an end user must own the keys' spaces.
func (v View) Erase(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	if err := v.checkKeys(ctx, Erase, table, keys...); err != nil {
		return kv.Written{}, err
	}
	if err := v.admitErasure(table, keys, timePerErasure); err != nil {
		return kv.Written{}, err
	}
	return v.gateway.store.Erase(v.asWriter(ctx), table, keys, o)
}

// EraseTable implements [Store]. It needs the same right as ClearTable.
func (v View) EraseTable(ctx context.Context, name string) error {
	if err := v.check(ClearTable, name); err != nil {
		return err
	}
	return v.gateway.store.EraseTable(v.asWriter(ctx), name)
}
