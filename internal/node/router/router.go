package router

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unique"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/kinds"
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

// New returns a router for the host's engine and the other kinds. If two kinds each have a table of the
// same name, the one with the higher [kinds.Kind.Precedence] wins.
func New(host Host, others ...Kind) *Router {
	r := &Router{host: host, kinds: slices.Clone(others)}
	slices.SortStableFunc(r.kinds, func(a, b Kind) int { return cmp.Compare(b.Kind().Precedence(), a.Kind().Precedence()) })
	r.eventual = eventualTables{r}
	for _, k := range r.kinds {
		r.namespaces = append(r.namespaces, k)
	}
	r.namespaces = append(r.namespaces, r.eventual)
	return r
}

// Route is Backend for the hot path. Exactly one result is not nil: the backend of a kind outside the
// engine, the engine, or an error.
func (r *Router) Route(ctx context.Context, table string) (FullBackend, *engine.Engine, error) {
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
func (r *Router) route(ctx context.Context, table string) (Kind, FullBackend, *engine.Engine, error) {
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

// IsEventual reports whether a table exists and is an eventual one.
func (r *Router) IsEventual(ctx context.Context, table string) bool {
	return owns(ctx, r.eventual, table)
}

// IsPlain is kinds.IsPlain for a table's options. Unlike a description of the table, it takes constant time.
func (r *Router) IsPlain(ctx context.Context, table string) (bool, error) {
	_, e, err := r.Route(ctx, table)
	if e == nil {
		return false, err
	}
	o, err := engine.OptionsOf(e, table)
	return err == nil && kinds.IsPlain(o), err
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

// kindOf returns the kind that table options select. It fails if their consistency is invalid.
func (r *Router) kindOf(o kv.TableOptions) (Namespace, error) {
	wanted, err := kinds.ParseConsistency(o)
	if err != nil {
		return nil, err
	}
	if wanted == kinds.Eventual && kinds.Has(o, kinds.References) {
		wanted = kinds.Content
	}
	for _, k := range r.kinds {
		if k.Kind() == wanted {
			return k, nil
		}
	}
	return r.eventual, nil
}
