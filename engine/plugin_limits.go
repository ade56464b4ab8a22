package engine

// The limits and the largest value that a module declares; package pluginlimits has the rules.

import (
	"context"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/pluginlimits"
)

// limitsToInstall completes the limits that an installer has asked for.
func (sh *sharedState) limitsToInstall(name string, module []byte, asked Limits) Limits {
	declared := pluginlimits.Of(module).Limits
	if modules := sh.store.modulesOf(name); asked == (Limits{}) && len(modules) > 0 {
		previous, isAgain := sh.store.plugin(catalogue.PluginKey(name, hashOf(module)))
		if !isAgain {
			previous = modules[len(modules)-1]
		}
		switch {
		case previous.Given == 0 || sh.isBuiltin(previous):
			// No user has chosen its limits.
		case isAgain:
			return pluginlimits.Exact(previous.Limits)
		default:
			code, _ := sh.store.module(previous.SHA256) // without it, declared limits win
			asked = declared.Inherited(previous.Limits, code)
		}
	}
	return declared.Fill(asked, sh.loader.resolver.Defaults())
}

// checkLoadableByAll refuses a module that an older member could not load.
func (sh *sharedState) checkLoadableByAll(module []byte) error {
	if !pluginlimits.ExceedsOldSegments(module) {
		return nil
	}
	return sh.requireProtocolLevel(level16, "a module with more than 65,536 data segments")
}

// withTrapRule makes a handler trap on oversize input for as long as it would on some member.
func (l *loader) withTrapRule(ctx context.Context) context.Context {
	if hasOlderMember := l.store.isReady() && !l.store.understands(level16); hasOlderMember {
		return pluginlimits.KeepTraps(ctx)
	}
	return ctx
}

// maxValueFor returns the largest value of a table's handler if one of the writes exceeds it, and otherwise 0.
func (l *loader) maxValueFor(t *table, ws ...replica.Write) int {
	largest := 0
	for i := range ws {
		largest = max(largest, largestValueOf(&ws[i]))
	}
	if largest <= pluginlimits.MinValueBytes || t.hasTypedValues() {
		return 0
	}
	h, ok := l.store.handler(t)
	if !ok || h.Disabled {
		return 0
	}
	if limit := l.declaredMaxValue(h.SHA256); largest > limit {
		return limit
	}
	return 0
}

func largestValueOf(w *replica.Write) int {
	largest := len(w.Value)
	if w.Fork != nil {
		for _, v := range w.Fork.Siblings {
			largest = max(largest, len(v.Value))
		}
	}
	return largest
}

// declaredMaxValue returns 0 if the module declares nothing or has not arrived. It does not wait for compilation.
func (l *loader) declaredMaxValue(sha string) int {
	l.mu.Lock()
	limit, isKnown := l.maxValues[sha]
	l.mu.Unlock()
	if isKnown || !l.store.hasModule(sha) {
		return limit
	}
	module, err := l.store.module(sha)
	if err != nil {
		return 0
	}
	limit = pluginlimits.Of(module).MaxValueBytes
	active := l.store.activeHandlers()
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.maxValues, func(cached string, _ int) bool {
		return !slices.ContainsFunc(active, func(h catalogue.Handler) bool { return h.SHA256 == cached })
	})
	l.maxValues[sha] = limit
	return limit
}
