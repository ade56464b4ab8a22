package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// withDerivedFields completes the result of an undo. Anna removes a line of an order, and Ben restores his edit of it. No
// merge has seen that line return, so the total still lacks it.
func (e *Engine) withDerivedFields(ctx context.Context, t *table, u *history.Undo, shown history.Value, result []byte) ([]byte, error) {
	handler, _ := e.shared.store.handler(t)
	if !u.IsSpliced || !e.shared.loader.sectionsOf(handler.SHA256).hasRules {
		return result, nil
	}
	rules, err := e.shared.loader.rulesLoader(handler)(ctx)
	if err != nil || !mergerules.Parse(rules).HasDerived() {
		return result, err
	}
	base := replica.Version{Value: shown.Bytes, Deleted: !shown.Exists}
	verdict, err := e.callHandler(ctx, t, u.Edit.Key, []replica.Version{{Value: result}}, base, history.Stamps{})
	_, isTrap := asTrap(err)
	switch {
	case isTrap:
		return nil, u.Edit.Refuse(err.Error())
	case err != nil:
		return nil, err
	case verdict.Kind != kv.VerdictValue:
		return nil, u.Edit.Refuse(fmt.Sprintf("a derived field cannot be computed (%.200s): save the value that you want instead",
			cmp.Or(verdict.Reason, string(verdict.Kind))))
	}
	return verdict.Value, nil
}
