package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// txnStore accepts every part of an interactive transaction, and counts the commits.
type txnStore struct {
	trapStore

	commits atomic.Uint64
}

func (s *txnStore) Converse(_ context.Context, run func(kv.TxnPart) error) (uint64, error) {
	if err := run(func(kv.Txn) (kv.TxnResult, error) { return kv.TxnResult{}, nil }); err != nil {
		return 0, err
	}
	return s.commits.Add(1), nil
}

func putTo(table string) kv.Txn { return kv.Txn{Then: []kv.Step{{Op: kv.OpPut, Table: table}}} }

// beginWithPut returns a session that has written to the table t.
func beginWithPut(t *testing.T, view gateway.View) string {
	t.Helper()
	id, err := view.BeginSession(gateway.MaxSessionTimeout, kv.KeyGroup{})
	require.NoError(t, err)
	_, err = view.RunInSession(id, putTo("t"))
	require.NoError(t, err)
	return id
}

func TestTransactionNeedsTheRightsForConditionsAndBothBranches(t *testing.T) {
	t.Parallel()
	view := viewWith(t, trapStore{}, "write: [t], read: [public]")
	for name, txn := range map[string]kv.Txn{
		"condition": {If: []kv.Condition{{Table: "secret"}}},
		"get":       {Then: []kv.Step{{Op: kv.OpGet, Table: "secret"}}},
		"put":       putTo("public"),
		"else":      {Then: putTo("t").Then, Else: []kv.Step{{Op: kv.OpIncr, Table: "public"}}},
	} {
		_, err := view.Txn(t.Context(), txn)
		require.ErrorIs(t, err, access.ErrForbidden, name)
	}
	require.NoError(t, view.CheckTxn(kv.Txn{If: []kv.Condition{{Table: "public"}}, Then: putTo("t").Then}))
}

func TestSessionBelongsToTheUserWhoBeganIt(t *testing.T) {
	t.Parallel()
	g, u := newGateway(t, &txnStore{}), newUsers(t, "write: [t]")
	anna, root := g.As(u.login(t, "anna")), g.As(u.login(t, "root"))
	id := beginWithPut(t, anna)

	_, err := root.RunInSession(id, putTo("t"))
	require.ErrorIs(t, err, kv.ErrConflict)
	_, err = root.CommitSession(id)
	require.ErrorIs(t, err, kv.ErrOutcomeUnknown)
	require.NoError(t, root.AbortSession(id))

	version, err := anna.CommitSession(id)
	require.NoError(t, err)
	require.EqualValues(t, 1, version)
}

func TestSessionDoesNotCommitAfterARefusedPartOrALostRight(t *testing.T) {
	t.Parallel()
	store, u := &txnStore{}, newUsers(t, "write: [t]")
	view := newGateway(t, store).As(u.login(t, "anna"))

	id := beginWithPut(t, view)
	_, err := view.RunInSession(id, putTo("secret"))
	require.ErrorIs(t, err, access.ErrForbidden)
	_, err = view.CommitSession(id)
	require.ErrorIs(t, err, kv.ErrConflict)

	id = beginWithPut(t, view)
	u.grant(t, "read: [t]")
	_, err = view.CommitSession(id)
	require.ErrorIs(t, err, access.ErrForbidden)
	require.Zero(t, store.commits.Load())
}

func TestConverseDoesNotCommitAfterARefusedPartOrALostRight(t *testing.T) {
	t.Parallel()
	store, u := &txnStore{}, newUsers(t, "write: [t]")
	view := newGateway(t, store).As(u.login(t, "anna"))

	_, err := view.Converse(t.Context(), func(part kv.TxnPart) error {
		_, err := part(putTo("secret"))
		require.ErrorIs(t, err, access.ErrForbidden)
		return nil
	})
	require.ErrorIs(t, err, access.ErrForbidden)

	_, err = view.Converse(t.Context(), func(part kv.TxnPart) error {
		_, err := part(putTo("t"))
		require.NoError(t, err)
		u.grant(t, "read: [t]")
		return nil
	})
	require.ErrorIs(t, err, access.ErrForbidden)
	require.Zero(t, store.commits.Load())
}

func TestScanStepNeedsTheReadRoleAndRemoveStepTheWriteRole(t *testing.T) {
	t.Parallel()
	view := viewWith(t, trapStore{}, "read: [r], write: [w]")
	check := func(op kv.Op, table string) error {
		return view.CheckTxn(kv.Txn{Else: []kv.Step{{Op: op, Table: table}}})
	}
	require.NoError(t, check(kv.OpScan, "r"))
	require.ErrorIs(t, check(kv.OpScan, "secret"), access.ErrForbidden)
	require.NoError(t, check(kv.OpRemove, "w"))
	require.ErrorIs(t, check(kv.OpRemove, "r"), access.ErrForbidden)
}
