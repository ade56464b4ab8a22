package engine

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// Activate makes a module the judge of a table's conflicts, everywhere: what readers see of conflicts is computed anew, and quarantines of the old
// record end. The plugin is a name (its newest module, or a built-in handler), NAME@NUMBER, NAME@SHA-256, a SHA-256, or an unambiguous beginning of one. Errors: ErrNoTable,
// ErrNoPlugin, ErrNotReady.
func (e *Engine) Activate(ctx context.Context, table, plugin string) (Handler, error) {
	t, p, err := e.candidate(ctx, table, plugin)
	if err != nil {
		return Handler{}, err
	}
	rec, err := e.decideHandler(ctx, t, func(before catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		return before.Then(p.Handler(t.epoch, e.core.unixMilli())), nil
	})
	if err != nil {
		return Handler{}, err
	}
	return e.activated(ctx, t, rec)
}

// candidate finds a table and a module to judge its conflicts, which is installed if it is a built-in one.
func (e *Engine) candidate(ctx context.Context, name, plugin string) (*table, catalogue.Plugin, error) {
	t, err := e.readable(ctx, name)
	if err != nil {
		return nil, catalogue.Plugin{}, err
	}
	if err := e.installBuiltin(ctx, plugin); err != nil {
		return nil, catalogue.Plugin{}, err
	}
	p, err := e.core.store.findPlugin(plugin)
	return t, p, err
}

// Rollback makes the module judge a table's conflicts that did so before, with the limits that it is installed with now; again and again, it goes further
// back. A handler that somebody has disabled is itself the one before; one that was disabled because it trapped too often is not. Modules that are not
// installed any more are passed over. Errors: ErrNoTable, ErrNoEarlier, ErrNotReady.
func (e *Engine) Rollback(ctx context.Context, table string) (Handler, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	installed := e.core.store.plugins()
	rec, err := e.decideHandler(ctx, t, func(before catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		return before.Back(e.core.unixMilli(), installed)
	})
	if err != nil {
		return Handler{}, err
	}
	return e.activated(ctx, t, rec)
}

// activated announces a record in force and loads its module.
func (e *Engine) activated(ctx context.Context, t *table, rec catalogue.Handler) (Handler, error) {
	e.core.report(Event{Kind: EventHandlerActive, Table: t.name})
	out := e.core.store.publicHandler(rec)
	if err := e.prepareHandlers(ctx); err != nil {
		return out, errors.Join(errors.New("activated, but this node cannot run it now"), err)
	}
	return out, nil
}

// Disable takes the handler of a table out of service, everywhere: conflicts are not judged, and readers see the latest version and that there are
// siblings. Activate and Rollback lift it. Errors: ErrNoTable, ErrNoHandler, ErrNotReady.
func (e *Engine) Disable(ctx context.Context, table string) (Handler, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	rec, err := e.decideHandler(ctx, t, func(before catalogue.Handlers, found bool) (catalogue.Handlers, error) {
		if !found {
			return before, ErrNoHandler
		}
		byHand := !before.Active.Disabled || before.Active.ByHand // what trapped too often is no way back because somebody agrees
		before.Active = before.Active.Disable(e.core.unixMilli())
		before.Active.ByHand = byHand
		return before, nil
	})
	if err != nil {
		return Handler{}, err
	}
	e.core.report(Event{Kind: EventHandlerStopped, Table: t.name})
	return e.core.store.publicHandler(rec), nil
}

// decideHandler replaces a table's handlers by what decide, which runs under the catalogue's lock, makes of those held; found says whether there is one in
// force. It returns the record that is in force now, once all connected members have it. The table's shadow ends if it is that module.
func (e *Engine) decideHandler(ctx context.Context, t *table, decide func(before catalogue.Handlers, found bool) (catalogue.Handlers, error)) (catalogue.Handler, error) {
	if err := e.core.checkCatalogueDisks(); err != nil {
		return catalogue.Handler{}, err
	}
	first, installed := e.core.store.handler(t)
	var after catalogue.Handlers
	dot, events, err := e.core.decideCatalogue(catalogue.KeyHandler+t.name, e.core.stamp(), func(held []replica.Version) ([]byte, error) {
		before, found := catalogue.HandlersOf(e.core.codec.Codec, held, t.epoch)
		if !found && installed {
			before.Active = first // the first module of the table's namesake
		}
		var err error
		if after, err = decide(before, found || installed); err != nil {
			return nil, err
		}
		return e.core.codec.Encode(after), nil
	})
	if err != nil {
		return catalogue.Handler{}, err
	}
	e.core.report(events...)
	dots, err := e.core.endShadowOf(t, after.Active)
	if err != nil {
		return after.Active, err
	}
	return after.Active, e.awaitRecord(ctx, append(dots, waitDot{p: e.core.store.catalogue, dot: dot})...)
}

// publicHandler is a record as people see it, with the limits that its module has now.
func (s *store) publicHandler(r catalogue.Handler) Handler {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Public(s.facts.AsInstalled(r))
}
