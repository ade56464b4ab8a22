package engine

// What an operator must learn about a table's plugin, although no stored key is unresolved: that it fails on writes, which
// are then refused, and that this node has accepted writes before it heard of the plugin's check.

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/writecheck"
)

const (
	// failureWarningPeriod is how long the last failure is remembered. A device repeats a blocked write more often.
	failureWarningPeriod = time.Hour
	// A table counts as unwritable if its plugin has failed on manyFailingKeys within failingPeriod. Keys are counted, because
	// a device repeats one blocked write every minute.
	manyFailingKeys, failingPeriod = 10, 10 * time.Minute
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
	// failures has its latest failure on each of up to manyFailingKeys, oldest first.
	failures []writeFailure
	// unchecked outlasts later activations, as long as the table has a check.
	unchecked uncheckedWrites
}

// writeFailure is a write that was refused because the plugin has failed on it.
type writeFailure struct {
	key, reason string
	at          time.Time
}

// uncheckedWrites is the period in which this node has accepted writes without a plugin's check. The zero value is none.
type uncheckedWrites struct {
	plugin      string
	from, until time.Time
}

func (w *pluginWarnings) noteWrite(at time.Time) {
	if seconds := at.Unix(); w.lastWrite.Load() != seconds {
		w.lastWrite.Store(seconds)
	}
}

// recallLastWrite is for a table that has been read from the disk. A node may restart before it hears of a check. Its newest
// version may be another member's, but that was then cut off too.
func (t *table) recallLastWrite() {
	var newest clock.Timestamp
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { newest = max(newest, r.NewestRestored()) })
	}
	t.checks.warnings.noteWrite(newest.Time())
}

// noteHandler takes the table's active handler and those before it, oldest first. It returns an event if this node has accepted
// writes before it heard of a check.
func (w *pluginWarnings) noteHandler(table string, h catalogue.Handler, earlier []catalogue.Handler) []Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	if h.SameActivation(w.handler) {
		return nil
	}
	known := w.handler
	w.handler = h
	w.failures = nil
	if !h.ChecksWrites() {
		w.unchecked = uncheckedWrites{}
		return nil
	}
	// A node that was cut off during several activations gets only the last record. Its writes may precede that one.
	unheard := slices.DeleteFunc(slices.Clone(earlier), func(e catalogue.Handler) bool { return e.Epoch <= known.Epoch })
	lastWrite := time.Unix(w.lastWrite.Load(), 0)
	for _, activation := range append(unheard, h) {
		hasNewCheck := activation.ChecksWrites() && !activation.Disabled && !activation.DecidesAlike(known)
		activated := time.UnixMilli(int64(activation.Time))
		if !hasNewCheck || lastWrite.Sub(activated) <= activationGrace {
			continue
		}
		w.unchecked = uncheckedWrites{plugin: activation.Plugin, from: activated, until: lastWrite.Add(time.Second)}
		return []Event{{Kind: writecheck.MissedEvent, Table: table, Attrs: []slog.Attr{
			slog.String("plugin", w.unchecked.plugin), slog.Time("from", w.unchecked.from), slog.Time("until", w.unchecked.until),
		}}}
	}
	return nil
}

// isManualOverlap reports whether a merge has stopped because two people have changed a place with the rule manual. The plugin
// then works as configured. A handler can only say so with an error, which json-merge and text-merge begin alike.
func isManualOverlap(kind EventKind, reason string) bool {
	return kind == writecheck.FailureEvent && strings.HasPrefix(reason, "the changes overlap at ")
}

func (w *pluginWarnings) noteFailure(key, reason string, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	others := slices.DeleteFunc(w.failures, func(f writeFailure) bool { return f.key == key })
	others = others[max(0, len(others)-manyFailingKeys+1):]
	w.failures = append(others, writeFailure{key: strings.Clone(key), reason: fmt.Sprintf("%.200q", reason), at: now})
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
	return len(w.failures) == manyFailingKeys && now.Sub(w.failures[0].at) <= failingPeriod
}

func (w *pluginWarnings) describeFailuresLocked() string {
	last := w.failures[len(w.failures)-1]
	return fmt.Sprintf("plugin has failed on recent writes, which were refused (the last with %s): "+
		"see 'kvnode plugin logs %s', and activate a corrected one", last.reason, w.handler.Plugin)
}

// describe leaves out what whyUnwritable says.
func (w *pluginWarnings) describe(table string, now time.Time) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasRecentFailure := len(w.failures) > 0 && now.Sub(w.failures[len(w.failures)-1].at) <= failureWarningPeriod
	if hasRecentFailure && !w.keepsFailingLocked(now) {
		all = append(all, "in table "+table+", the "+w.describeFailuresLocked())
	}
	if now.Sub(w.unchecked.until) <= uncheckedWarningPeriod {
		all = append(all, fmt.Sprintf("table %s has writes that plugin %s has not checked, because this node was cut off when that was activated: "+
			"review what has changed between %s and %s", table, w.unchecked.plugin,
			w.unchecked.from.UTC().Format(time.RFC3339), w.unchecked.until.UTC().Format(time.RFC3339)))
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
