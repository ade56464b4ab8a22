package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// RemovePlugin removes one module from all nodes, with its bytes unless they are installed under another name too. The plugin is a name that has one module,
// NAME@NUMBER, a SHA-256, or an unambiguous beginning of one. Errors: ErrNoPlugin, ErrAmbiguous, ErrPluginInUse while it judges a table or is a table's shadow,
// ErrNotReady. Where it is activated on the other side of a split meanwhile, it stays in force without its bytes: readers see the siblings, until it is
// installed again or another one is activated.
func (e *Engine) RemovePlugin(ctx context.Context, plugin string) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.core.checkCatalogueDisks(); err != nil {
		return err
	}
	s := e.core.store
	rec, err := s.onePlugin(plugin)
	if err != nil {
		return e.core.explainNoPlugin(plugin, err)
	}
	if users := s.users(rec); len(users) > 0 {
		return fmt.Errorf("%w (by %s)", ErrPluginInUse, strings.Join(users, ", "))
	}
	var dots []waitDot
	for _, key := range s.keysOf(rec) {
		dot, events, err := e.core.deleteCatalogue(key, e.core.stamp())
		e.core.report(events...)
		if err != nil {
			return err
		}
		if !dot.Actor.IsZero() {
			dots = append(dots, waitDot{p: s.catalogue, dot: dot})
		}
	}
	return e.awaitRecord(ctx, dots...)
}

// onePlugin finds the one module that a reference names.
func (s *store) onePlugin(ref string) (catalogue.Plugin, error) {
	if len(s.namedBy(ref)) > 1 {
		return catalogue.Plugin{}, fmt.Errorf("%w (asked for %.80q)", ErrAmbiguous, ref)
	}
	return s.findPlugin(ref)
}

// users are the tables that a module judges, or whose shadow it is. Where it is disabled it judges nothing.
func (s *store) users(r catalogue.Plugin) []string {
	var out []string
	for _, t := range s.sortedTables() {
		h, hasHandler := s.handler(t)
		w, shadowed := s.shadow(t)
		if hasHandler && !h.Disabled && h.Runs(r) || shadowed && w.Runs(r) {
			out = append(out, t.name)
		}
	}
	return out
}

// keysOf are the records of the catalogue that are the module's alone.
func (s *store) keysOf(r catalogue.Plugin) []string {
	keys := []string{r.Key()}
	others := func(other catalogue.Plugin) bool { return other.SHA256 == r.SHA256 && other.Name != r.Name }
	if slices.ContainsFunc(s.plugins(), others) {
		return keys
	}
	s.catalogue.view(func(held *replica.Replica) {
		for key := range held.Prefix(catalogue.KeyModule + r.SHA256 + "/") {
			keys = append(keys, key)
		}
	})
	return keys
}
