package node

import (
	"context"
	"log/slog"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/faultmodel"
	"github.com/kvnode/kvnode/internal/model/writecheck"
)

// The events of a node's own life; see the constants of the same names in package node.
const (
	EventStarted  engine.EventKind = "node started"
	EventStopping engine.EventKind = "node stopping"
)

// maxTablesInWarning bounds the number of table names in one log line.
const maxTablesInWarning = 20

// handleShardEvent implements strongkind.Config.ShardEvent, whose caller also logs the event.
func (n *Node) handleShardEvent(kind, table, detail string) {
	e := engine.Event{Kind: engine.EventKind("shard " + kind), Table: table, Attrs: []slog.Attr{slog.String("detail", detail)}}
	n.Metrics.Count(e)
	n.cfg.Events(e)
}

// handleEvent passes an event to the parts of the node that react to events, to Config.Events, and
// to the log. It runs on the engine's goroutines, and must not block.
func (n *Node) handleEvent(e engine.Event) {
	n.Metrics.Count(e)
	n.handlerLog.AddTrap(e)
	n.dir.NoteEvent(e)
	if e.Kind == engine.EventMemberUp {
		n.compareUsers()
		n.Strong.Greet()
	}
	n.cfg.Events(e)
	level := logLevel(e.Kind)
	if !n.cfg.Logger.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{slog.String("node", n.cfg.Name)}
	for _, a := range []slog.Attr{slog.String("table", e.Table), slog.String("key", e.Key), slog.String("peer", e.Peer)} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if e.Err != nil {
		attrs = append(attrs, slog.String("error", e.Err.Error()))
	}
	n.cfg.Logger.LogAttrs(context.Background(), level, string(e.Kind), append(attrs, e.Attrs...)...) //nolint:sloglint // the kinds are constants
}

// logLevel lists every kind, so that the linter asks for a level when a kind is added.
func logLevel(kind engine.EventKind) slog.Level {
	switch kind {
	case engine.EventConflict, engine.EventResolved, engine.EventRepaired, engine.EventShadowed, EventStarted, EventStopping:
		return slog.LevelDebug
	case engine.EventTrap, engine.EventRestart, engine.EventOptionsDiffer, engine.EventRestartsPaused, engine.EventCorruptionRepaired, engine.EventDisputed, engine.EventBehind, engine.EventUnresolved, engine.EventOverlaps,
		engine.EventLinksMissing, writecheck.TrapEvent, writecheck.FailureEvent, writecheck.MissedEvent, faultmodel.WaitEvent:
		return slog.LevelWarn
	case engine.EventAlarm, engine.EventNameTaken, engine.EventError, engine.EventCorrupt, engine.EventDiverged, engine.EventCorruptionUnrepaired, engine.EventImpure,
		engine.EventNotAtomic:
		return slog.LevelError
	case engine.EventMemberUp, engine.EventMemberDown, engine.EventReady, engine.EventTableDropped, engine.EventHandlerActive, engine.EventHandlerStopped,
		engine.EventForgotten, engine.EventClosed, engine.EventRetired, engine.EventRestored, engine.EventWritesReplayed, engine.EventRelease,
		engine.EventHistoryReleased:
	}
	return slog.LevelInfo
}

// warnOfEmptyTables names the tables that are empty once the node has caught up, and that are in memory although
// nobody has chosen that. A data directory brings back every table, but only the keys of those on disk.
func (n *Node) warnOfEmptyTables(e *engine.Engine) {
	ctx := context.Background() // the calls return when the engine closes
	if e.AwaitReady(ctx) != nil {
		return
	}
	status, _ := e.Status(ctx)
	empty := slices.DeleteFunc(status.MemoryTables, func(name string) bool {
		t, err := e.Table(ctx, name)
		return err != nil || t.Keys > 0
	})
	if len(empty) > 0 {
		n.cfg.Logger.Warn("tables came back empty because they are kept in memory only", "node", n.cfg.Name, "count", len(empty),
			"tables", empty[:min(len(empty), maxTablesInWarning)], "next", "to keep the keys of a table: kvnode table alter TABLE --storage disk")
	}
}

func (n *Node) warnOfEvictions(conflicts uint64) {
	n.cfg.Logger.Warn("the journal has evicted conflicts with overlaps", "node", n.cfg.Name, "conflicts", conflicts,
		"next", "to keep them longer, start the node with --data and a higher --journal-bytes or --journal-age")
}
