package gateway

import "context"

// valueReadFinder is a store that keeps earlier values.
type valueReadFinder interface {
	ValueRead(ctx context.Context, table, key, token string) []byte
}

// ValueRead returns the value that a client got or wrote with a causal context, or nil if the store no longer has it.
// The caller must verify it by a checksum, and must not change it.
func (v View) ValueRead(ctx context.Context, table, key, token string) (value []byte, _ error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return nil, err
	}
	if store, ok := v.gateway.store.Store.(valueReadFinder); ok {
		value = store.ValueRead(ctx, table, key, token)
	}
	return value, nil
}
