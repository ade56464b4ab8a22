package continuous

// Some tables lose their keys although nobody has deleted them. The latest state then lacks them too, so a restore names
// the last state that has them.

import (
	"maps"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// emptiedTables returns entry.Emptied for the entry that follows last.
func (f *Follower) emptiedTables(last *entry, a *answer) map[string]int64 {
	before, now, node := last.Summary.Position, a.summary.Position, a.head.Node
	if !before.IsOf(now.Origins) {
		return nil
	}
	emptied := map[string]int64{}
	maps.Copy(emptied, last.Emptied)
	maps.DeleteFunc(emptied, func(name string, at int64) bool {
		return before.Tables[name].ID != now.Tables[name].ID || a.head.Made-at > f.cfg.Keep.Milliseconds()
	})
	hasRestarted := before.Marks[node].Actor != now.Marks[node].Actor
	for _, t := range a.wholeTables {
		name, o := t.Definition.Name, t.Definition.Options
		wasInMemory := hasRestarted && t.Kind == increment.Eventual && o.Storage == kv.InMemory
		isOfOtherNode := kinds.Has(o, kinds.Unreplicated) && node != last.Head.Node
		if last.hasTable(name) && (wasInMemory || isOfOtherNode) {
			emptied[name] = last.Head.Made
			f.cfg.Log.Warn("a table that is local or in memory may have lost its keys", "table", name, "node", node, "state_before", FormatTime(last.Head.Time()))
		}
	}
	return emptied
}
