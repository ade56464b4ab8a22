package router

import (
	"context"
	"fmt"
	"slices"
	"unique"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// ErrNoVersions refuses kv.CallOptions.AtLeast.
var ErrNoVersions = fmt.Errorf("%w: at-least: only a strong table has a version: leave it out", kv.ErrUnsupported)

// Router sends each call to the kind of table that owns the name. It is safe for concurrent use.
type Router struct {
	host Host
	// kinds are the kinds outside the engine, in order of precedence.
	kinds []Kind
	// namespaces are the same kinds, followed by eventual.
	namespaces []Namespace
	eventual   Namespace
}

// New returns a router for the host's engine and these kinds. If two kinds each have a table of the
// same name, the earlier kind wins; eventual tables come last.
func New(host Host, kinds ...Kind) *Router {
	r := &Router{host: host, kinds: kinds}
	r.eventual = eventualTables{r}
	for _, k := range kinds {
		r.namespaces = append(r.namespaces, k)
	}
	r.namespaces = append(r.namespaces, r.eventual)
	return r
}

// Route returns what serves a table. Exactly one result is not nil: the backend of a kind outside the
// engine, the engine, or an error. The table need not exist; whatever is returned will say so.
func (r *Router) Route(ctx context.Context, table string) (Backend, *engine.Engine, error) {
	if e := r.host.Engine(); e != nil && r.servesAll(e) && kv.CallOptionsOf(ctx).AtLeast == 0 {
		return nil, e, nil
	}
	_, b, e, err := r.route(ctx, table)
	return b, e, err
}

// servesAll reports whether the engine is ready and no other kind of table is in use.
func (r *Router) servesAll(e *engine.Engine) bool {
	return e.Ready() && !slices.ContainsFunc(r.kinds, func(k Kind) bool { return k.InUse(e) })
}

// route is like Route, but also returns the kind that the backend belongs to.
func (r *Router) route(ctx context.Context, table string) (Kind, Backend, *engine.Engine, error) {
	e := r.host.Engine()
	if e == nil || !e.Ready() {
		if k, claim := r.bestClaim(ctx, nil, table); claim.IsCertain {
			return k, claim.Backend, nil, claim.Err
		}
		var err error
		if e, err = ReadyEngine(ctx, r.host); err != nil {
			return nil, nil, nil, err
		}
	}
	if k, claim := r.bestClaim(ctx, e, table); !claim.isZero() {
		return k, claim.Backend, nil, claim.Err
	}
	if kv.CallOptionsOf(ctx).AtLeast > 0 {
		return nil, nil, nil, ErrNoVersions
	}
	return nil, nil, e, nil
}

// bestClaim returns the first certain claim on a table, or else the first uncertain one. e is nil while
// the engine is not ready.
func (r *Router) bestClaim(ctx context.Context, e *engine.Engine, table string) (claimant Kind, best Claim) {
	for _, k := range r.kinds {
		if e != nil && !k.InUse(e) {
			continue
		}
		// Passing the interned name keeps the caller's string from escaping, without allocating a copy.
		switch claim := k.Claim(ctx, e, unique.Make(table).Value()); {
		case claim.IsCertain:
			return k, claim
		case best.isZero() && !claim.isZero():
			claimant, best = k, claim
		}
	}
	return claimant, best
}

// EngineFor returns the engine for a verb that only eventual tables have. For a table of another kind it
// returns ErrUnsupported; reason completes the sentence "NAME is a strong table, which ...".
func (r *Router) EngineFor(ctx context.Context, table, reason string) (*engine.Engine, error) {
	k, b, e, err := r.route(ctx, table)
	switch {
	case b == nil:
		return e, err
	case owns(ctx, k, table):
		return nil, fmt.Errorf("%w: %s is a %s table, which %s", kv.ErrUnsupported, table, k.Name(), reason)
	}
	return r.host.AwaitEngine(ctx) // no kind has the table, and the engine says so
}

// BackendFor returns the backend for a verb that eventual tables lack. For such a table it returns
// ErrUnsupported; feature begins the sentence "... needs a strong table".
func (r *Router) BackendFor(ctx context.Context, table, feature string) (Backend, error) {
	b, e, err := r.Route(ctx, table)
	if e == nil {
		return b, err
	}
	if _, err := e.Table(ctx, table); err != nil {
		return nil, err
	}
	return nil, tablerules.NeedsStrongTable(feature, table)
}

// IsEventual reports whether a table exists and is an eventual one.
func (r *Router) IsEventual(ctx context.Context, table string) bool {
	return owns(ctx, r.eventual, table)
}

// IsOutsideEngine reports whether a table exists and is not an eventual one.
func (r *Router) IsOutsideEngine(ctx context.Context, table string) bool {
	return slices.ContainsFunc(r.kinds, func(k Kind) bool { return owns(ctx, k, table) })
}

// owns reports whether a table belongs to a kind. It returns false if the kind cannot tell.
func owns(ctx context.Context, kind Namespace, table string) bool {
	owned, _ := kind.Owned(ctx, []string{table})
	return len(owned) > 0
}

// kindOf returns the kind that table options select, or nil if they are invalid.
func (r *Router) kindOf(o kv.TableOptions) Namespace {
	for _, kind := range r.namespaces {
		if kind.Matches(o) {
			return kind
		}
	}
	return nil
}
