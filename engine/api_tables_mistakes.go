package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/spelling"
	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// Options that are valid, but would have no effect: a handler, the path of a rule or the keyword of a schema that is
// misspelled. Only what a request changes is refused. So a table that has such a mistake can still be created again
// by a script, altered in other ways, and restored.

// handlerAwaited names an Altered record that belongs to no option. It says that a table was created before the
// handler that it names was installed, and takes no writes until then. Older members ignore it.
const handlerAwaited = "handler-awaited"

// checkMistakes checks the options of a request. t is nil if it creates the table.
func (e *Engine) checkMistakes(ctx context.Context, t *table, name string, o kv.TableOptions) error {
	var present kv.TableOptions
	if t != nil {
		present = t.options
	}
	if err := keywords.Check(o.Schema, present.Schema); err != nil {
		return err
	}
	p, hasModule := e.shared.moduleAskedFor(t, name, o)
	namesNewHandler := o.Handler != "" && o.Handler != name && o.Handler != present.Handler
	switch {
	case hasModule:
		return e.checkRulePaths(ctx, t, p, cmp.Or(o.Schema, present.Schema), o.HandlerConfig)
	case asksForConfig(o.HandlerConfig): // it is refused, because it has no module
		return nil
	case !namesNewHandler || kinds.Has(o, kinds.NoHandler) || kinds.Has(present, kinds.NoHandler):
		return nil
	}
	// A table in use cannot stop for its handler, and neither Redis clients nor owners could be told why it does.
	canWait := t == nil && !kinds.Has(o, kinds.TypedValues|kinds.OwnedKeys)
	return e.shared.checkMissingHandler(o.Handler, canWait)
}

// checkMissingHandler refuses a handler that is not installed, unless the table can wait for it and no plugin has almost its name.
func (sh *sharedState) checkMissingHandler(handler string, canWait bool) error {
	var names []string
	for _, name := range []string{kinds.DocumentHandler, kinds.TextHandler, counterHandler, lwwHandler, "max", "set-union"} {
		if _, isBuiltin := sh.builtin(name); isBuiltin {
			names = append(names, name)
		}
	}
	for _, p := range sh.store.plugins() {
		names = append(names, p.Name)
	}
	advice := "install it first"
	if meant := spelling.Nearest(names, handler); meant != "" {
		advice = fmt.Sprintf("did you mean %q? If not, install it first", meant)
	} else if canWait {
		return nil
	}
	return reword.As(fmt.Sprintf("the handler %.80q is not installed: %s, with 'kvnode plugin install'", handler, advice), kv.ErrNoPlugin)
}

// checkRulePaths refuses new rules whose paths contradict the table's schema or documents. t may be nil.
func (e *Engine) checkRulePaths(ctx context.Context, t *table, p catalogue.Plugin, schema string, config *string) error {
	if !asksForConfig(config) {
		return nil
	}
	if takesRules := p.Name == kinds.DocumentHandler || e.shared.loader.sectionsOf(p.SHA256).takesTableRules; !takesRules {
		return nil
	}
	var present catalogue.Handler
	var sample mergerules.Sample
	if t != nil {
		present, _ = e.shared.store.handler(t)
	}
	added := mergerules.Parse(*config).Without(mergerules.Parse(present.Config))
	if t != nil && len(added) > 0 {
		sample, _ = mergerules.ReadSample(e.Scan(ctx, t.name, mergerules.SampleQuery())) // an empty one contradicts nothing
	}
	sample.AddSchema(schema)
	if mistake := added.Mistake(sample); mistake != "" {
		return fmt.Errorf("%w: handler configuration: %s", kv.ErrBadOption, mistake)
	}
	return nil
}

// markCreated writes the records that say what a request has chosen for its table, besides the options. If the table is
// not new, only a request for memory counts, so that a script which has always made that request satisfies the health check.
func (e *Engine) markCreated(ctx context.Context, name string, asked kv.TableOptions, isNew bool) error {
	t, err := e.shared.store.table(name)
	if err != nil {
		return err
	}
	marks := map[string]string{}
	chosen := kv.TableOptions{Storage: asked.Storage}
	if isNew {
		chosen = kv.TableOptions{Storage: e.shared.storageOf(asked), Schema: asked.Schema}
		e.shared.addSchemaOrigin(t, asked.Schema, t.options.Schema, marks)
	}
	e.shared.addChoices(t, chosen, marks)
	if isNew && e.shared.store.lacksNamedHandler(t) && !e.shared.store.isCounter(t) { // the node itself keeps the lines of a counter
		marks[handlerAwaited] = ""
	}
	if len(marks) == 0 {
		return nil
	}
	return e.writeAltered(ctx, t, marks, "")
}

func (s *store) lacksNamedHandler(t *table) bool {
	if t.options.Handler == t.name {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return !s.facts.HasHandler(t.name, t.epoch, t.options.Handler)
}

// checkHandlerArrived refuses a write that the table's handler would not see.
func (sh *sharedState) checkHandlerArrived(t *table) error {
	if !sh.store.lacksNamedHandler(t) || !sh.hasAltered(t, handlerAwaited) {
		return nil
	}
	return reword.As(fmt.Sprintf("table %s takes no writes until its handler is installed: run 'kvnode plugin install %s FILE', "+
		"or choose another with 'kvnode table alter %[1]s --handler NAME'", t.name, t.options.Handler), kv.ErrNoPlugin)
}
