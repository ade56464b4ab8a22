package engine

// What the engine shows of a plugin's own rules. It merges with such a plugin as with any other; see package ownrules.

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/kv"
)

// rulesOf returns the configuration of json-merge within a handler, or "" if it has none.
func rulesOf(loaded LoadedHandler) string {
	if h, ok := loaded.(interface{ Rules() string }); ok {
		return h.Rules()
	}
	return ""
}

// loadedRules is rulesOf for a module in a table with a configuration. They are not known until the module has been compiled.
func (l *loader) loadedRules(sha, config string) (rules string, isKnown bool) {
	loaded := l.compiled(sha)
	if loaded == nil {
		return "", false
	}
	loaded, err := configured(loaded, config)
	return rulesOf(loaded), err == nil
}

// compiled returns a module if it has been compiled, and otherwise nil.
func (l *loader) compiled(sha string) LoadedHandler {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.loaded {
		if id.sha256 == sha && m.finished() && m.err == nil {
			return m.handler
		}
	}
	return nil
}

// loadRulesOf compiles an entry's module if it has rules, which the description of the overlaps needs. After a restart,
// a rule such as {"/lines": "id:sku"} would otherwise be unknown. It returns nil if the module has no rules, has been
// removed, or cannot run now.
func (sh *sharedState) loadRulesOf(ctx context.Context, entry kv.Conflict) LoadedHandler {
	if !sh.loader.sectionsOf(entry.SHA256).hasRules {
		return nil
	}
	rec, err := sh.store.replayer(entry.Table, entry.Plugin+"@"+entry.SHA256)
	if err != nil {
		return nil
	}
	rec.Config = entry.Config
	loaded, err := sh.loader.load(ctx, rec)
	if err != nil {
		return nil
	}
	return loaded
}

// addDecisions repeats an entry's calls, to see what each rule answers. The journal does not keep that, since few
// merges are ever looked at. The entry stays as it is if its module has been removed, or cannot run now.
func (sh *sharedState) addDecisions(ctx context.Context, entry *kv.Conflict) {
	if entry.Verdict == kv.VerdictTrap || len(entry.Calls) == 0 {
		return
	}
	loaded := sh.loadRulesOf(ctx, *entry)
	if loaded == nil {
		return
	}
	var decisions ownrules.Decisions
	for i, call := range entry.Calls {
		number := entry.NumCalls - len(entry.Calls) + i + 1
		if len(call.Versions) != 2 || decisions.IsFull() {
			break
		}
		if _, err := new(callReplay).run(decisions.Of(ctx, number), loaded, entry.Key, call); err != nil {
			return
		}
	}
	entry.Rules = rulesOf(loaded)
	entry.Decisions = decisions.List
}
