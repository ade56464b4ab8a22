package gateway

import "context"

// ValueRead returns the value that a client got or wrote with a causal context, or nil if the store no longer has it.
// The caller must verify it by a checksum, and must not change it.
func (v View) ValueRead(ctx context.Context, table, key, token string) (value []byte, _ error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return nil, err
	}
	if node := v.gateway.node; node != nil {
		value = node.ValueRead(ctx, table, key, token)
	}
	return value, nil
}
