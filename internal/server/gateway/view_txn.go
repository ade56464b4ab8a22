package gateway

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Txn implements [Store]. The user needs the rights that CheckTxn describes.
func (v View) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	if err := v.CheckTxn(t); err != nil {
		return kv.TxnResult{}, err
	}
	return v.gateway.store.Txn(ctx, t)
}

// CheckTxn authorizes a transaction without running it. The user needs the rights for its conditions
// and for both branches, whichever would be taken.
func (v View) CheckTxn(t kv.Txn) error {
	if err := v.check(Txn); err != nil {
		return err
	}
	return checkAll(v.user, rightsOf(t))
}

// Converse implements [Store]. Each part is authorized like a Txn, and all parts
// again before the commit. It does not count towards the limits on sessions, so a server that
// keeps a transaction open while it waits for a client must use BeginSession instead.
func (v View) Converse(ctx context.Context, run func(kv.TxnPart) error) (version uint64, err error) {
	if err := v.checkBegin(kv.CallOptionsOf(ctx).KeyGroup); err != nil {
		return 0, err
	}
	return v.gateway.store.Converse(ctx, func(part kv.TxnPart) error {
		var needed []access.Right
		err := run(func(t kv.Txn) (kv.TxnResult, error) {
			rights := rightsOf(t)
			needed = append(needed, rights...)
			if err := checkAll(v.user, rights); err != nil {
				return kv.TxnResult{}, err
			}
			return part(t)
		})
		return cmp.Or(err, checkAll(v.user, needed))
	})
}

// BeginSession opens an interactive transaction and returns its ID, which only the same user can
// use. The session is aborted after timeout, which is at most MaxSessionTimeout; zero means 5 s.
// A session on a sharded table must name its key group.
// Errors: kv.ErrOverloaded if open sessions hold too much memory, kv.ErrClosed after Close.
func (v View) BeginSession(timeout time.Duration, group kv.KeyGroup) (id string, err error) {
	if err := v.checkBegin(group); err != nil {
		return "", err
	}
	timeout = min(cmp.Or(timeout, defaultSessionTimeout), MaxSessionTimeout)
	return v.gateway.sessions.begin(v.gateway.store, v.user.Name(), timeout, group)
}

// checkBegin authorizes the start of an interactive transaction. Naming a key group needs the right
// to read its table, because errors would reveal the table and its ranges.
func (v View) checkBegin(group kv.KeyGroup) error {
	if err := v.check(BeginSession); err != nil || group == (kv.KeyGroup{}) {
		return err
	}
	return v.check(Get, group.Table)
}

// RunInSession runs t as the next part of a session. After kv.ErrOverloaded the part may be sent
// again; after any other error the session can no longer commit. An unknown or expired session is
// kv.ErrConflict.
func (v View) RunInSession(id string, t kv.Txn) (result kv.TxnResult, err error) {
	if err = cmp.Or(v.check(UseSession), v.CheckTxn(t)); err == nil {
		result, err = v.gateway.sessions.runPart(id, v.user, t)
	}
	if err != nil && !errors.Is(err, kv.ErrOverloaded) {
		v.FailSession(id)
	}
	return result, err
}

// FailSession prevents one of the user's sessions from committing. A server calls it when it rejects
// a part before RunInSession, since the remaining parts would be only half of the transaction. It
// needs no right: it must take effect even if the part was rejected for lack of one.
func (v View) FailSession(id string) { v.gateway.sessions.markFailed(id, v.user) }

// CommitSession commits a session, provided that the user still has the rights for all its parts,
// and returns the version as Converse does. An unknown or expired session is kv.ErrOutcomeUnknown,
// because an earlier call may have committed it.
func (v View) CommitSession(id string) (version uint64, err error) {
	if err := v.check(UseSession); err != nil {
		return 0, err
	}
	return v.gateway.sessions.commit(id, v.user)
}

// AbortSession aborts a session and waits until it has ended. An unknown session is not an error.
func (v View) AbortSession(id string) error {
	if err := v.check(UseSession); err != nil {
		return err
	}
	v.gateway.sessions.abort(id, v.user)
	return nil
}

func rightsOf(t kv.Txn) (rights []access.Right) {
	for _, c := range t.If {
		rights = append(rights, access.On(access.Read, c.Table))
	}
	for _, step := range slices.Concat(t.Then, t.Else) {
		role := access.Write
		if step.Op == kv.OpGet || step.Op == kv.OpScan {
			role = access.Read
		}
		rights = append(rights, access.On(role, step.Table))
	}
	return rights
}

func checkAll(user access.Session, rights []access.Right) error {
	for _, right := range rights {
		if err := user.Check(right); err != nil {
			return err
		}
	}
	return nil
}
