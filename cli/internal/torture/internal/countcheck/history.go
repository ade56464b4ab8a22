// Package countcheck checks counters that clients in several sites increment by one, and that the
// clients of one site may drain.
//
// At each checkpoint, the growth of a counter plus what was drained must include every durable
// increment, and none that was refused. An acknowledged increment is durable unless all the nodes that
// may have had it have lost their data. Where a counter had one home node throughout, no number may be
// returned twice, and no increment may be drained twice.
package countcheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Counter is a key, or a field of a Redis hash.
type Counter struct {
	Table, Key, Field string
	// IsPerSite means that its table has the scope site, and IsRemote that it is written at the level remote.
	IsPerSite, IsRemote bool
	// IsDrained means that clients also read and delete it in one step.
	IsDrained bool
}

func (c Counter) String() string { return strings.TrimSuffix(c.Table+"/"+c.Key+"/"+c.Field, "/") }

// Outcome is what a client knows of its call.
type Outcome string

// The outcomes.
const (
	Acknowledged Outcome = "acknowledged"
	Refused      Outcome = "refused"
	Unknown      Outcome = "unknown"
)

// Call is an increment or a drain, with its answer.
type Call struct {
	IsDrain bool
	// Node received the call, and was in Site.
	Node, Site string
	Outcome    Outcome
	// Number is the value after an increment, or the amount that was drained.
	Number int64
	// Acked is the number of nodes that had the write, or 0 if the client is not told.
	Acked int
	// Error and Ended are for reports.
	Error string
	Ended time.Time
}

// Faults is what has happened since the last checkpoint. The zero value excuses nothing.
type Faults struct {
	// Losses counts the nodes that have lost their data. LostSite is set if all were in that site, and no
	// other node has restarted.
	Losses   int
	LostSite string
	// Restarted names the nodes that may have forwarded calls to another site, as they were not ready.
	Restarted []string
	// SplitSites names the sites that may have had two home nodes for a key. IsClusterSplit says the same
	// of the tables with the scope cluster.
	SplitSites     []string
	IsClusterSplit bool
	// IsScopeChanged means that the tables have had another scope for a while.
	IsScopeChanged bool
}

// isDurable reports whether a call must have survived.
func (f Faults) isDurable(c Counter, call Call) bool {
	copies := max(call.Acked, 1)
	if c.IsRemote {
		copies = max(copies, 2)
	}
	isElsewhere := f.LostSite != "" && (c.IsRemote || c.IsPerSite && call.Site != f.LostSite)
	return call.Outcome == Acknowledged && (f.Losses < copies || isElsewhere)
}

// isAtomic reports whether a call was decided by the only home node of its scope.
func (f Faults) isAtomic(c Counter, call Call) bool {
	switch {
	case f.IsScopeChanged:
		return false
	case c.IsPerSite:
		return !slices.Contains(f.SplitSites, call.Site) && !slices.Contains(f.Restarted, call.Node)
	default:
		return !f.IsClusterSplit
	}
}

// History records calls and checks the counters against them. It makes no calls, and is safe for
// concurrent use. The zero value is the history of counters that are absent.
type History struct {
	mu       sync.Mutex // guards what follows
	counters map[Counter]counterHistory
	counts   map[string]int
}

// counterHistory is the history of one counter since the last checkpoint.
type counterHistory struct {
	start int64
	calls []Call
	// late has the calls with an unknown outcome that a node may have applied after the last checkpoint.
	late []Call
}

// Record adds a call that has ended.
func (h *History) Record(c Counter, call Call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.initLocked()
	past := h.counters[c]
	past.calls = append(past.calls, call)
	h.counters[c] = past
	if call.IsDrain {
		h.counts["drains "+string(call.Outcome)]++
	} else {
		h.counts["increments "+string(call.Outcome)]++
	}
}

func (h *History) initLocked() {
	if h.counters == nil {
		h.counters, h.counts = map[Counter]counterHistory{}, map[string]int{}
	}
}

// Counts returns the numbers of calls by their outcome, and of the checks that were made.
func (h *History) Counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.counts)
}

// Checkpoint checks the value of a counter on which all nodes agree, and returns the violations. No
// client may be active.
func (h *History) Checkpoint(c Counter, value int64, f Faults) (violations []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.initLocked()
	past := h.counters[c]
	b := past.bounds(c, f)
	total := value - past.start + b.drained
	if b.hasLeast && total < b.least || b.hasMost && total > b.most {
		violations = append(violations, describe(c, past.calls,
			"it went from %d to %d and %d were drained, which makes %d increments, but %d were durable and at most %d were applied",
			past.start, value, b.drained, total, b.least, b.most))
	}
	h.counts["totals checked"]++
	if b.hasLeast && b.hasMost && b.least == b.most {
		h.counts["totals checked exactly"]++
	}
	if !c.IsDrained {
		violations = append(violations, h.checkNumbersLocked(c, past.calls, f)...)
	}
	next := counterHistory{start: value}
	if c.IsDrained || total < b.most {
		next.late = slices.DeleteFunc(past.calls, func(call Call) bool { return call.Outcome != Unknown })
	}
	h.counters[c] = next
	return violations
}

// bounds limits the number of increments that a counter may show.
type bounds struct {
	least, most, drained int64
	// hasLeast is false if an unknown amount was deleted. hasMost is false if an increment may have been
	// drained twice, or may be back because its drain was lost.
	hasLeast, hasMost bool
}

func (h counterHistory) bounds(c Counter, f Faults) bounds {
	// With the scope cluster, a delete beats a concurrent increment.
	b := bounds{hasLeast: !c.IsDrained || !f.IsScopeChanged, hasMost: true}
	for _, call := range slices.Concat(h.late, h.calls) {
		switch {
		case call.Outcome == Refused:
		case call.IsDrain && call.Outcome == Unknown:
			b.hasLeast = false
		case call.IsDrain:
			b.drained += call.Number
			b.hasMost = b.hasMost && f.isAtomic(c, call) && f.isDurable(c, call)
		case f.isDurable(c, call):
			b.least, b.most = b.least+1, b.most+1
		default:
			b.most++
		}
	}
	return b
}

// checkNumbersLocked reports the first number that one home node has returned twice.
func (h *History) checkNumbersLocked(c Counter, calls []Call, f Faults) []string {
	type scopedNumber struct {
		site   string
		number int64
	}
	first := map[scopedNumber]Call{}
	for _, call := range calls {
		if call.Outcome != Acknowledged || !f.isAtomic(c, call) {
			continue
		}
		key := scopedNumber{number: call.Number}
		if c.IsPerSite {
			key.site = call.Site
		}
		if other, ok := first[key]; ok {
			return []string{describe(c, calls, "%s and %s both returned %d", other.Node, call.Node, call.Number)}
		}
		first[key] = call
		h.counts["numbers checked to be unique"]++
	}
	return nil
}

// describe formats a violation, followed by the calls, one on each line.
func describe(c Counter, calls []Call, format string, args ...any) string {
	lines := []string{c.String() + ": " + fmt.Sprintf(format, args...)}
	for _, call := range calls {
		verb := "increment"
		if call.IsDrain {
			verb = "drain"
		}
		lines = append(lines, fmt.Sprintf("[%s] %s at %s in %s: %s, number %d, at %d nodes %s",
			call.Ended.UTC().Format("15:04:05.000"), verb, call.Node, call.Site, call.Outcome, call.Number, call.Acked, call.Error))
	}
	return strings.Join(lines, "\n    ")
}
