package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/engine"
)

// maxNamedTables bounds the names in one warning.
const maxNamedTables = 20

// warnOfEmptyTables names the tables in memory that are empty once the node has caught up. A data
// directory brings back every table but only the keys of those on disk, which looks like data loss.
func (n *Node) warnOfEmptyTables(e *engine.Engine) {
	ctx := context.Background() // both calls return when the engine closes
	if e.AwaitReady(ctx) != nil {
		return
	}
	tables, err := e.Tables(ctx)
	if err != nil {
		return
	}
	var empty []string
	for _, t := range tables {
		if t.Options.Storage != OnDisc && t.Keys == 0 {
			empty = append(empty, t.Name)
		}
	}
	if len(empty) > 0 {
		n.cfg.Logger.Warn("tables came back empty because they are kept in memory only", "node", n.cfg.Name, "count", len(empty),
			"tables", empty[:min(len(empty), maxNamedTables)], "next", "to keep the keys of a table: kvnode table alter TABLE --storage disc")
	}
}
