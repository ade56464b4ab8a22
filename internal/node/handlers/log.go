package handlers

import (
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// Log keeps the latest lines that a node's plugins have printed, and the reasons for their traps. It
// is safe for concurrent use.
type Log struct {
	*engine.Log

	node string
}

// NewLog returns an empty log for the named node.
func NewLog(node string) *Log { return &Log{Log: engine.NewLog(), node: node} }

// AddOutput records a line that a handler has printed.
func (l *Log) AddOutput(line plugins.Line) {
	l.Add(kv.LogLine{Time: time.Now().UTC(), Node: l.node, SHA256: line.SHA256, Level: strings.ToLower(line.Level.String()), Text: line.Text})
}

// AddFunctionTrap records why a function of a module has trapped.
func (l *Log) AddFunctionTrap(sha256, reason string) {
	l.Add(kv.LogLine{Time: time.Now().UTC(), Node: l.node, SHA256: sha256, Level: kv.LevelTrap, Text: reason})
}

// AddTrap records the reason if the event is a trap of an active or a shadow handler, or an error for
// which a write was refused. It ignores other events.
func (l *Log) AddTrap(e engine.Event) {
	isOfActive := e.Kind == engine.EventTrap || e.Kind == writecheck.TrapEvent || e.Kind == writecheck.FailureEvent
	if !isOfActive && e.Kind != engine.EventShadowed {
		return
	}
	attrs := map[string]string{}
	for _, a := range e.Attrs {
		attrs[a.Key] = a.Value.String()
	}
	isTrap := isOfActive || attrs["shadow"] == kv.LevelTrap
	if !isTrap || attrs["module"] == "" {
		return
	}
	level := kv.LevelTrap
	if e.Kind == writecheck.FailureEvent {
		level = "error"
	}
	l.Add(kv.LogLine{
		Time: time.Now().UTC(), Node: l.node, SHA256: attrs["module"], Level: level, Text: attrs["reason"], Table: e.Table, Key: e.Key,
	})
}
