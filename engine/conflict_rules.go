package engine

// What the engine shows of a plugin's own rules. It merges with such a plugin as with any other; see package ownrules.

import (
	"cmp"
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

// loadedRules is rulesOf for a module, if that has been compiled.
func (l *loader) loadedRules(sha string) string { return rulesOf(l.compiled(sha)) }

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

// addDecisions repeats an entry's calls, to see what each rule answers. The journal does not keep that, since few
// merges are ever looked at. The entry stays as it is if its module has been removed, or cannot run now.
func (sh *sharedState) addDecisions(ctx context.Context, entry *kv.Conflict) {
	if entry.Verdict == kv.VerdictTrap || len(entry.Calls) == 0 || !sh.loader.sectionsOf(entry.SHA256).hasRules {
		return
	}
	rec, notFound := sh.store.replayer(entry.Table, entry.Plugin+"@"+entry.SHA256)
	rec.Config = entry.Config
	loaded, err := sh.loader.load(ctx, rec)
	if cmp.Or(notFound, err) != nil {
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
