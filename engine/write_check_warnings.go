package engine

// What an operator must learn about a table's plugin, although no stored key is unresolved: that it fails on writes, which
// are then refused, and that this node has accepted writes before it heard of the plugin's check.

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/writecheck"
)

const (
	// failureWarningPeriod is how long the last failure is remembered. A device repeats a blocked write more often.
	failureWarningPeriod = time.Hour
	// A table counts as unwritable after manyFailures, with less than failurePause between them and since the last.
	manyFailures, failurePause = 10, 10 * time.Minute
	// activationGrace is the time in which an activation reaches a connected member, with the difference of their clocks.
	activationGrace = 5 * time.Second
	// uncheckedWarningPeriod is how long a node warns of unchecked writes.
	uncheckedWarningPeriod = 24 * time.Hour
)

// pluginWarnings is safe for concurrent use.
type pluginWarnings struct {
	// lastWrite is when this node last accepted a client's write, in Unix seconds.
	lastWrite atomic.Int64

	mu sync.Mutex // guards the fields below
	// handler is the activation that they describe.
	handler catalogue.Handler
	// numFailures counts the latest series of writes on which it has failed.
	numFailures int
	lastFailure time.Time
	reason      string
	// uncheckedUntil is the time of the last write that its check has missed, or zero.
	uncheckedUntil time.Time
}

func (w *pluginWarnings) noteWrite(at time.Time) {
	if seconds := at.Unix(); w.lastWrite.Load() != seconds {
		w.lastWrite.Store(seconds)
	}
}

// noteHandler takes the table's active handler, and returns an event if that is new and has missed writes.
func (w *pluginWarnings) noteHandler(table string, h catalogue.Handler) []Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	if h.SameActivation(w.handler) {
		return nil
	}
	hasNewCheck := h.ChecksWrites() && !h.Disabled && !h.DecidesAlike(w.handler)
	w.handler = h
	w.numFailures = 0
	w.uncheckedUntil = time.Time{}
	lastWrite := time.Unix(w.lastWrite.Load(), 0)
	if !hasNewCheck || lastWrite.Sub(w.activationTime()) <= activationGrace {
		return nil
	}
	w.uncheckedUntil = lastWrite.Add(time.Second)
	return []Event{{Kind: writecheck.MissedEvent, Table: table, Attrs: []slog.Attr{
		slog.String("plugin", h.Plugin), slog.Time("from", w.activationTime()), slog.Time("until", w.uncheckedUntil),
	}}}
}

func (w *pluginWarnings) activationTime() time.Time { return time.UnixMilli(int64(w.handler.Time)) }

func (w *pluginWarnings) noteFailure(reason string, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.lastFailure) > failurePause {
		w.numFailures = 0
	}
	w.numFailures++
	w.lastFailure = now
	w.reason = fmt.Sprintf("%.200q", reason)
}

// whyUnwritable returns an error while the plugin keeps failing on writes.
func (w *pluginWarnings) whyUnwritable(now time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.keepsFailingLocked(now) {
		return nil
	}
	return fmt.Errorf("its %s", w.describeFailuresLocked())
}

func (w *pluginWarnings) keepsFailingLocked(now time.Time) bool {
	return w.numFailures >= manyFailures && now.Sub(w.lastFailure) <= failurePause
}

func (w *pluginWarnings) describeFailuresLocked() string {
	return fmt.Sprintf("plugin has failed on %d of the latest writes, which were refused (%s): "+
		"see 'kvnode plugin logs %s', and activate a corrected one", w.numFailures, w.reason, w.handler.Plugin)
}

// describe leaves out what whyUnwritable says.
func (w *pluginWarnings) describe(table string, now time.Time) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasRecentFailure := w.numFailures > 0 && now.Sub(w.lastFailure) <= failureWarningPeriod
	if hasRecentFailure && !w.keepsFailingLocked(now) {
		all = append(all, "in table "+table+", the "+w.describeFailuresLocked())
	}
	if now.Sub(w.uncheckedUntil) <= uncheckedWarningPeriod {
		all = append(all, fmt.Sprintf("table %s has writes that plugin %s has not checked, because this node was cut off when that was activated: "+
			"review what has changed between %s and %s", table, w.handler.Plugin,
			w.activationTime().UTC().Format(time.RFC3339), w.uncheckedUntil.UTC().Format(time.RFC3339)))
	}
	return all
}

// PluginWarnings returns the value of kv.Status.PluginWarnings.
func (e *Engine) PluginWarnings() (all []string) {
	now := e.shared.cfg.Now()
	for _, t := range e.shared.store.sortedTables() {
		all = append(all, t.checks.warnings.describe(t.name, now)...)
	}
	return all[:min(len(all), maxUnwritableTables)]
}
