package engine

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Counting unresolved keys.
//
// A key that its handler has failed to resolve (Failed, Quarantined or Disabled) shows only its
// newest sibling, and stays that way until somebody acts. Every node counts such keys, for health,
// the metrics and the log, without running the handler:
//
//   - Quarantines and disabled handlers are in the catalogue. A node notices them when it considers
//     a conflict, which it does after every change of the siblings, the handler or the members.
//   - A handler's error is known from the merger's verdict. The merger repeats that verdict when
//     the members change and once a minute, for nodes that have missed it.
//
// The suspected keys are checked again in passes, at a bounded rate, and dropped once they are no
// longer unresolved. So the paths that end a conflict need not know of this, and a node without
// such keys has nothing to do.
//
// The keys for which a handler has answered keep are counted in the same way, but separately, because
// they are not a fault. As there may be many, the interval at which the merger repeats that verdict doubles.

const (
	// unresolvedPassInterval is the least time between the starts of two passes.
	unresolvedPassInterval = time.Second
	// maxUnresolvedChecks bounds the keys that are checked per tick.
	maxUnresolvedChecks = 250
	// failureRepeatInterval is how often a merger repeats a handler's error. A node keeps an error
	// for as long if it lacks the siblings, since a verdict can overtake them.
	failureRepeatInterval = time.Minute
	// unresolvedReportInterval is the least time between two events for one table.
	unresolvedReportInterval = time.Minute
)

// unresolvedKeys tracks the keys that may be unresolved. The step owns it.
type unresolvedKeys struct {
	suspects map[tableKey]*suspect
	// queue holds the keys of suspects. The first left of them belong to the current pass.
	queue    []tableKey
	left     int
	nextPass time.Time
	// isChanged is set until counts has been published.
	counts    unresolvedCounts
	isChanged bool
	reports   map[string]unresolvedReport
}

// unresolvedCounts holds the numbers of counted suspects by table, without zeros.
type unresolvedCounts struct{ failed, kept map[string]int }

// add changes the count of a table's keys that are Failed or Kept. It ignores any other state.
func (u *unresolvedCounts) add(table string, state kv.State, delta int) {
	if state != kv.Failed && state != kv.Kept {
		return
	}
	if u.failed == nil {
		u.failed, u.kept = map[string]int{}, map[string]int{}
	}
	counts := u.failed
	if state == kv.Kept {
		counts = u.kept
	}
	if counts[table] += delta; counts[table] == 0 {
		delete(counts, table)
	}
}

// suspect is a key that is unresolved or kept, or of which a merger has said so.
type suspect struct {
	// counted is the result of undecidedState at the last check.
	counted kv.State
	// failure is the last known error or keep of a handler on this key. failureHeard is when it was last
	// received or sent, and generation is the membership's when it was last sent.
	failure      handlerFailure
	failureHeard time.Time
	generation   uint64
	// numRepeats counts how often a keep has been repeated since the members changed.
	numRepeats uint8
}

// handlerFailure identifies a conflict, and the module that left it Failed or Kept.
type handlerFailure struct {
	conflict, sha256 string
	state            kv.State
}

func (f handlerFailure) isAbout(conflict, sha256 string) bool {
	return f.sha256 == sha256 && f.conflict == conflict
}

// unresolvedReport is the time of a table's last event, and its lowest count since then.
type unresolvedReport struct {
	at    time.Time
	count int
}

// add returns the suspect for a key, which it creates if necessary.
func (u *unresolvedKeys) add(id tableKey) *suspect {
	if u.suspects == nil {
		u.suspects = map[tableKey]*suspect{}
	}
	if u.suspects[id] == nil {
		u.suspects[id], u.queue = &suspect{}, append(u.queue, id)
	}
	return u.suspects[id]
}

func (u *unresolvedKeys) setCounted(table string, s *suspect, state kv.State) {
	if s.counted != state {
		u.counts.add(table, s.counted, -1)
		u.counts.add(table, state, 1)
		s.counted, u.isChanged = state, true
	}
}

// noticeEnded stops counting a key that has no siblings any more, since checking many suspects takes long.
func (u *unresolvedKeys) noticeEnded(id tableKey) {
	if s := u.suspects[id]; s != nil {
		u.setCounted(id.table, s, "")
	}
}

// noticeUnresolved starts tracking a conflict if this node can tell that it is unresolved or kept.
func (c *conflictManager) noticeUnresolved(job Job, hasHandler bool) {
	if hasHandler && c.undecidedState(job, handlerFailure{}) != "" {
		c.unresolved.add(job.id())
	}
}

// noticeVerdict starts tracking a conflict for which its merger reports an error or keep. Any other
// verdict withdraws that.
func (c *conflictManager) noticeVerdict(f verdictFrame) {
	t, err := c.shared.store.table(f.Table)
	if err != nil {
		return
	}
	id := tableKey{t.name, t.epoch, string(f.Key)}
	if f.State == kv.Quarantined { // see keepTrapAsVerdict
		f.State = kv.Failed
	}
	if f.State == kv.Failed || f.State == kv.Kept {
		s := c.unresolved.add(id)
		s.failure, s.failureHeard = handlerFailure{f.ID, f.SHA256, f.State}, c.now
	} else if s := c.unresolved.suspects[id]; s != nil && s.failure.isAbout(f.ID, f.SHA256) {
		s.failure = handlerFailure{}
	}
}

// undecidedState returns Failed if readers of the job's key see any kind of failure, Kept if the handler
// has kept its siblings, and otherwise "". It relies on the last known failure if there is no view.
func (c *conflictManager) undecidedState(job Job, known handlerFailure) kv.State {
	if len(job.versions) < 2 {
		return ""
	}
	v, isCached := c.shared.loader.cached(job)
	switch {
	case isCached && (v.state == kv.Failed || v.state == kv.Kept):
		return v.state
	case isCached && v.state == kv.Quarantined:
		return kv.Failed
	case isCached:
		return ""
	}
	switch _, isQuarantined := c.shared.quarantined(job); {
	case isQuarantined, job.handler.Disabled:
		return kv.Failed
	case known.state != "" && known.isAbout(job.conflict(), job.handler.SHA256):
		return known.state
	}
	return ""
}

// tickUnresolved continues the current pass, and publishes the counts.
func (c *conflictManager) tickUnresolved() {
	u := &c.unresolved
	if len(u.queue) == 0 {
		return
	}
	if u.left == 0 && !c.now.Before(u.nextPass) {
		u.left, u.nextPass = len(u.queue), c.now.Add(unresolvedPassInterval)
	}
	for range min(u.left, maxUnresolvedChecks) {
		id := u.queue[0]
		u.queue, u.left = u.queue[1:], u.left-1
		if c.checkSuspect(id, u.suspects[id]) {
			u.queue = append(u.queue, id)
		} else {
			delete(u.suspects, id)
		}
	}
	if len(u.queue) == 0 {
		u.suspects, u.queue = nil, nil // frees their memory
	}
	if u.isChanged {
		u.isChanged = false
		c.shared.unresolvedCounts.Store(&unresolvedCounts{failed: maps.Clone(u.counts.failed), kept: maps.Clone(u.counts.kept)})
	}
	c.reportUnresolved()
}

// checkSuspect counts a key if it is unresolved or kept, and reports whether it must be checked again.
func (c *conflictManager) checkSuspect(id tableKey, s *suspect) (keep bool) {
	var state kv.State
	job, hasHandler := c.jobOfKey(id)
	if hasHandler {
		state = c.undecidedState(job, s.failure)
	}
	if c.unresolved.setCounted(id.table, s, state); state == "" {
		return c.now.Sub(s.failureHeard) < failureRepeatInterval
	}
	if v, ok := c.shared.loader.cached(job); ok {
		s.failure = handlerFailure{job.conflict(), job.handler.SHA256, state} // outlasts the cached view
		c.repeatFailure(job, v, s)
	}
	return true
}

// jobOfKey returns the job for a key's current siblings, if it has any and they need a handler.
func (c *conflictManager) jobOfKey(id tableKey) (job Job, ok bool) {
	t, err := c.shared.store.tableAt(id.table, id.epoch)
	if err != nil {
		return job, false
	}
	versions := c.shared.unexpired(t, t.siblings(id.key))
	if len(versions) < 2 {
		return job, false
	}
	return c.shared.job(t, id.key, versions)
}

// repeatFailure broadcasts a handler's error or keep if this node is the merger, and some member may have
// missed it.
func (c *conflictManager) repeatFailure(job Job, v view, s *suspect) {
	const maxDoublings = 10
	if s.generation != c.members.generation || v.state == kv.Failed {
		s.numRepeats = 0
	}
	isDue := s.generation != c.members.generation || c.now.Sub(s.failureHeard) >= failureRepeatInterval<<s.numRepeats
	if isDue && !c.mustWait() && c.merger(job.t, job.key) == c.shared.cfg.Name {
		if s.generation == c.members.generation {
			s.numRepeats = min(s.numRepeats+1, maxDoublings)
		}
		s.failureHeard, s.generation = c.now, c.members.generation
		c.broadcastVerdict(job, v)
	}
}

// reportUnresolved reports each table whose count has grown, at a limited rate.
func (c *conflictManager) reportUnresolved() {
	u := &c.unresolved
	for table, last := range u.reports {
		last.count = min(last.count, u.counts.failed[table])
		if u.reports[table] = last; last.count == 0 && c.now.Sub(last.at) >= unresolvedReportInterval {
			delete(u.reports, table)
		}
	}
	for _, table := range slices.Sorted(maps.Keys(u.counts.failed)) {
		count, last := u.counts.failed[table], u.reports[table]
		if count <= last.count || c.now.Sub(last.at) < unresolvedReportInterval {
			continue
		}
		if u.reports == nil {
			u.reports = map[string]unresolvedReport{}
		}
		u.reports[table] = unresolvedReport{at: c.now, count: count}
		c.shared.report(Event{Kind: EventUnresolved, Table: table, Attrs: []slog.Attr{
			slog.Int("count", count), slog.String("next", "kvnode conflict ls --open --table "+table),
		}})
	}
}

// numUnresolved returns the number of unresolved keys of each table that has any. Safe for
// concurrent use.
func (sh *sharedState) numUnresolved() map[string]int {
	if counts := sh.unresolvedCounts.Load(); counts != nil && len(counts.failed) > 0 {
		return maps.Clone(counts.failed)
	}
	return nil
}

// numUndecided returns TableInfo.Undecided for a table whose Conflicts and Active are in info. Safe for
// concurrent use.
func (sh *sharedState) numUndecided(t *table, info *kv.TableInfo) (n int) {
	switch counts := sh.unresolvedCounts.Load(); {
	case info.Conflicts == 0:
	case info.Active == nil && info.Options.Unresolved == kv.Keep:
		n = t.numDiffering()
	case info.Active != nil && counts != nil:
		n = counts.failed[t.name] + counts.kept[t.name]
	}
	return min(n, info.Conflicts)
}

// numDiffering counts the keys whose visible versions are not all equal.
func (t *table) numDiffering() (n int) {
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) {
			if conflicts, contested := r.NumDiffering(); t.options.Deletes == kv.VisibleDeletes {
				n += conflicts
			} else {
				n += contested
			}
		})
	}
	return n
}
