package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// mergeCheckedImports replaces each import of siblings by their merged value, if the table has a check. Otherwise siblings of 5
// and 6 with a base of -1000 would show a sum of 1011, which the check has never seen. Siblings that the handler leaves
// unresolved are kept.
func (e *Engine) mergeCheckedImports(ctx context.Context, t *table, ws []replica.Write) error {
	if !t.checks.isActive.Load() {
		return nil
	}
	for i := range ws {
		if ws[i].Fork == nil {
			continue
		}
		if err := e.mergeImport(ctx, t, &ws[i]); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) mergeImport(ctx context.Context, t *table, w *replica.Write) error {
	sh := e.shared
	handler, _ := sh.store.handler(t) // a table with a check has one
	if handler.Disabled {
		return fmt.Errorf("%w: %s", kv.ErrNotReady, handler.WhyDisabled())
	}
	siblings, now := slices.Clone(w.Fork.Siblings), sh.stamp()
	for i := range siblings {
		siblings[i].Stamp = now + clock.Timestamp(i) // they are given oldest first
	}
	from := origin{isNew: w.Fork.New}
	if w.Fork.Base != nil && !w.Fork.New {
		from.base = &replica.Ancestor{Version: *w.Fork.Base}
	}
	result, err := sh.loader.run(ctx, Job{
		shared: sh, t: t, key: w.Key, versions: siblings, handler: handler, rules: sh.planRules(t), origin: from,
		isShadow: true, // these are not the key's siblings, so the result must not be cached
	})
	switch trap, isTrap := asTrap(err); {
	case isTrap:
		sh.reportRefused(writecheck.TrapEvent, t, handler, w.Key, trap.Reason)
		return errUnmergeable(w.Key, trap.Reason)
	case err != nil:
		return postponed(err)
	case result.state != kv.Resolved:
		return nil
	}
	w.Fork, w.Value, w.Delete, w.Ends = nil, result.value, result.absent, t.expiryRule().ExpiryOf(siblings)
	return checkValue(w.Key, w.Value)
}
