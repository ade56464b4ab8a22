package node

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

var errNoStrongTables = fmt.Errorf("%w: a transaction needs tables that were created with --consistency strong, and there are none", kv.ErrUnsupported)

// Transact implements the method of kvnode.Node.
func (n *Node) Transact(ctx context.Context, o strong.TxOptions, do func(*tables.Tx) error) error {
	m, err := n.Strong.Member(ctx)
	if m == nil {
		return cmp.Or(err, errNoStrongTables)
	}
	return n.explainMissingTable(ctx, m.Transact(ctx, o, do))
}

// Txn implements the method of kvnode.Node.
func (n *Node) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	m, err := n.Strong.Member(ctx)
	if m == nil {
		return kv.TxnResult{}, cmp.Or(err, errNoStrongTables)
	}
	result, err := m.Txn(ctx, t)
	return result, n.explainMissingTable(ctx, err)
}

// Converse implements the method of kvnode.Node.
func (n *Node) Converse(ctx context.Context, run func(kv.TxnPart) error) (version uint64, err error) {
	m, err := n.Strong.Member(ctx)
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
	if n.Router.IsEventual(ctx, missing.Table) || n.IsContentTable(missing.Table) {
		return kinds.Eventual.Refuse(kinds.Transactions, missing.Table)
	}
	return fmt.Errorf("table %.128q: %w", missing.Table, err)
}
