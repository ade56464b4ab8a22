package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.Transactor            = (*Node)(nil)
	_ kv.InteractiveTransactor = (*Node)(nil)
)

var errNoStrongTables = fmt.Errorf("%w: a transaction needs tables that were created with --consistency strong, and there are none", ErrUnsupported)

// Tx is one attempt of a transaction; see [tables.Tx].
type Tx = tables.Tx

// TxOption is an option of [Node.Transact].
type TxOption func(*strong.TxOptions)

// Attempts limits how often a transaction's function is run. If the last attempt fails too, the
// error is ErrConflict or ErrLocked. A number below 1 means no limit.
func Attempts(n int) TxOption { return func(o *strong.TxOptions) { o.Attempts = max(n, 0) } }

// InKeyGroup names the key group of a transaction on a sharded table, by any of its keys. The
// transaction cannot use other keys or tables. If the table is not sharded, it restricts nothing.
func InKeyGroup(table, key string) TxOption {
	return func(o *strong.TxOptions) { o.KeyGroup = kv.KeyGroup{Table: table, Key: key} }
}

// Transact runs a function as a serializable transaction on strong tables. After a conflict the
// function is run again, until ctx is done, or for 5 s if ctx has no deadline. If the function
// returns an error or panics, nothing is written, and the caller gets that error or panic.
// ErrOutcomeUnknown is the only error after which the transaction may have been applied.
//
// The node cannot tell whether two calls pass the same function. So once a transaction has been
// applied under an idempotency key, any other transaction with that key succeeds without being run.
func (n *Node) Transact(ctx context.Context, do func(*Tx) error, opts ...TxOption) error {
	m, err := partsOf(n).Strong.Member(ctx)
	if m == nil {
		return cmp.Or(err, errNoStrongTables)
	}
	var o strong.TxOptions
	for _, opt := range opts {
		opt(&o)
	}
	return n.explainMissingTable(ctx, m.Transact(ctx, o, do))
}

// Txn runs a transaction that is given as one request of conditions and steps; see [kv.Txn].
func (n *Node) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	m, err := partsOf(n).Strong.Member(ctx)
	if m == nil {
		return kv.TxnResult{}, cmp.Or(err, errNoStrongTables)
	}
	result, err := m.Txn(ctx, t)
	return result, n.explainMissingTable(ctx, err)
}

// Converse runs an interactive transaction made of several such requests, as a session over HTTP
// does; see [kv.InteractiveTransactor]. Programs that embed a node should use Transact.
func (n *Node) Converse(ctx context.Context, run func(kv.TxnPart) error) (version uint64, err error) {
	m, err := partsOf(n).Strong.Member(ctx)
	if m == nil {
		return 0, cmp.Or(err, errNoStrongTables)
	}
	return m.Converse(ctx, func(part kv.TxnPart) error {
		return run(func(t kv.Txn) (kv.TxnResult, error) {
			result, err := part(t)
			return result, n.explainMissingTable(ctx, err)
		})
	})
}

// explainMissingTable adds the name of a table that a transaction did not find. If that is an
// eventual table, the error becomes ErrUnsupported.
func (n *Node) explainMissingTable(ctx context.Context, err error) error {
	missing, ok := errors.AsType[*tables.NoTableError](err)
	if !ok {
		return err
	}
	if routerOf(n).IsEventual(ctx, missing.Table) || n.IsContentTable(missing.Table) {
		return kinds.Eventual.Refuse(kinds.Transactions, missing.Table)
	}
	return fmt.Errorf("table %.128q: %w", missing.Table, err)
}
