package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/tables"
)

var (
	_ kv.Transactor            = (*Node)(nil)
	_ kv.InteractiveTransactor = (*Node)(nil)
)

var errNoConsistent = fmt.Errorf("%w: a transaction needs tables that were created with --consistency strong, and there are none", ErrUnsupported)

// Tx is one run of a transaction's function; see [tables.Tx].
type Tx = tables.Tx

// TxOption changes one transaction.
type TxOption func(*strong.TxOptions)

// Attempts lets a transaction's function run so often at most; after the last run the error is
// ErrConflict or ErrLocked. Less than 1 is no limit.
func Attempts(n int) TxOption { return func(o *strong.TxOptions) { o.Attempts = max(n, 0) } }

// Transact runs a function on consistent tables, and applies its writes as if nothing else had
// happened meanwhile. The function runs again after a conflict, until ctx ends, or for 5 s if that
// has no deadline. When it returns an error or panics nothing is written, and the caller gets that
// error or panic. Of all errors only ErrOutcomeUnknown leaves open whether it was applied.
//
// Functions cannot be compared: once one is applied under an idempotency key, any other under that key
// succeeds without running.
func (n *Node) Transact(ctx context.Context, do func(*Tx) error, opts ...TxOption) error {
	m, err := n.member(ctx)
	if m == nil {
		return cmp.Or(err, errNoConsistent)
	}
	var o strong.TxOptions
	for _, opt := range opts {
		opt(&o)
	}
	return n.nameMissing(ctx, m.Transact(ctx, o, do))
}

// Txn is a transaction as one request of conditions and steps; see [kv.Txn].
func (n *Node) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	m, err := n.member(ctx)
	if m == nil {
		return kv.TxnResult{}, cmp.Or(err, errNoConsistent)
	}
	result, err := m.Txn(ctx, t)
	return result, n.nameMissing(ctx, err)
}

// Converse is a transaction of several such requests, as a session over HTTP is; see [kv.Converser].
// Programs with a node of their own have Transact.
func (n *Node) Converse(ctx context.Context, talk func(kv.TxnPart) error) (version uint64, err error) {
	m, err := n.member(ctx)
	if m == nil {
		return 0, cmp.Or(err, errNoConsistent)
	}
	return m.Converse(ctx, func(part kv.TxnPart) error {
		return talk(func(t kv.Txn) (kv.TxnResult, error) {
			result, err := part(t)
			return result, n.nameMissing(ctx, err)
		})
	})
}

// nameMissing says which table a transaction has not found, and why.
func (n *Node) nameMissing(ctx context.Context, err error) error {
	missing, ok := errors.AsType[*tables.NoTableError](err)
	if !ok {
		return err
	}
	if isEventual, _ := n.isEventual(ctx, missing.Table); isEventual {
		return fmt.Errorf("%w: %s is always writable: a transaction needs tables with --consistency strong", ErrUnsupported, missing.Table)
	}
	return fmt.Errorf("table %.128q: %w", missing.Table, err)
}
