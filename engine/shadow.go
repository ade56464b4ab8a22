package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// ActivateShadow lets a module run beside the handler in force on all conflicts of a table, those that are open too, without effect; see ShadowReport. It
// takes the place of the shadow before it. Traps of a shadow restart nobody and quarantine nothing. Errors are those of Activate.
func (e *Engine) ActivateShadow(ctx context.Context, table, plugin string) (Handler, error) {
	t, p, err := e.candidate(ctx, table, plugin)
	if err != nil {
		return Handler{}, err
	}
	rec := p.Handler(t.epoch, e.core.unixMilli())
	err = e.decide(ctx, catalogue.KeyShadow+table, func(held []replica.Version) ([]byte, error) {
		before, _ := catalogue.ShadowOf(e.core.codec.Codec, held, t.epoch)
		rec.Epoch = before.Epoch + 1
		return e.core.codec.Encode(rec), nil
	})
	if err != nil {
		return Handler{}, err
	}
	if err := e.prepareHandlers(ctx); err != nil {
		return e.core.store.publicHandler(rec), errors.Join(errors.New("activated as a shadow, but this node cannot run it now"), err)
	}
	return e.core.store.publicHandler(rec), nil
}

// Shadow reports on the shadow of a table. Errors: ErrNoTable, ErrNoShadow, ErrNotReady.
func (e *Engine) Shadow(ctx context.Context, table string) (ShadowReport, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return ShadowReport{}, err
	}
	rec, ok := e.core.store.shadow(t)
	if !ok {
		return ShadowReport{}, ErrNoShadow
	}
	out := e.core.store.shadows.report(table, rec.ID(e.core.codec.Codec))
	out.Table, out.Handler = table, e.core.store.publicHandler(rec)
	return out, nil
}

// EndShadow ends the shadow of a table, everywhere, and returns the last report on it. Errors are those of Shadow.
func (e *Engine) EndShadow(ctx context.Context, table string) (ShadowReport, error) {
	out, err := e.Shadow(ctx, table)
	if err != nil {
		return out, err
	}
	return out, e.decide(ctx, catalogue.KeyShadow+table, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// endShadowOf ends the shadow of a table if its module is the one in force: there is nothing left to compare it with. It returns what to wait for.
func (c *Core) endShadowOf(t *table, active catalogue.Handler) ([]waitDot, error) {
	if w, ok := c.store.shadow(t); !ok || !w.SameModule(active) || active.Disabled {
		return nil, nil
	}
	dot, events, err := c.decideCatalogue(catalogue.KeyShadow+t.name, c.stamp(), func(held []replica.Version) ([]byte, error) {
		if w, ok := catalogue.ShadowOf(c.codec.Codec, held, t.epoch); !ok || !w.SameModule(active) {
			return nil, errUnchanged // another one was started meanwhile
		}
		return nil, nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("end the shadow: %w", err)
	}
	c.report(events...)
	return []waitDot{{p: c.store.catalogue, dot: dot}}, nil
}

// shadow returns the shadow of an open table.
func (s *store) shadow(t *table) (catalogue.Handler, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Shadow(t.name, t.epoch)
}
