package engine

import (
	"sync"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// If no member has the records that a key's plan needs, a fallback plan may still merge it; see package merge. That
// rests on things that not every node knows, or not for long: that all members have been asked, what the ID log has, and
// which clusters have met. So a node that has a result settles the key. Everybody can then read it, at any time.

// fallbackRead is the state of a key that a fallback plan has merged.
type fallbackRead struct {
	versions []replica.Version
	seen     clock.Context
}

// isHistoryLost reports whether all members have been asked for the missing records. One that is absent may have them,
// and get another result than a fallback plan gives.
func (j Job) isHistoryLost() bool {
	return j.t.views.isWaived(j.key, j.siblings) && !j.shared.published.Load().hasAbsentMembers()
}

// planFallback returns the fallback plan of a job, and what it merges.
func (j Job) planFallback() (plan merge.Plan, read *fallbackRead, err error) {
	origins := j.shared.originsIn(j.t, j.key)
	plan, err = j.planBy(func(r *replica.Replica, key string, vs []replica.Version) (merge.Plan, error) {
		if j.t.hasExactly(r, key, j.planned) {
			read = &fallbackRead{versions: r.Get(key), seen: r.Context(key)}
		}
		return r.PlanFallback(key, vs, clock.TimestampOf(j.shared.cfg.Now()), origins)
	})
	return plan, read, err
}

// replacesMerger reports whether this node has a fallback plan for a key that has failed at its merger. Only its
// ID log may be old enough for that. The key would otherwise stay failed until somebody reads it at this very node.
func (c *conflictManager) replacesMerger(job Job) bool {
	if job.planned == nil || !job.isHistoryLost() {
		return false
	}
	if entry, ok := c.shared.journal.get(job.conflict()); !ok || !lacksHistory(entry) {
		return false
	}
	_, read, err := job.plan()
	return err == nil && read != nil
}

func lacksHistory(entry kv.Conflict) bool {
	return entry.State == kv.Failed && merge.IsIncompleteReason(entry.Reason)
}

// fallbackResults holds the settlements that the step has yet to write, at most one for each key. The zero value is
// ready, and safe for concurrent use.
type fallbackResults struct {
	mu      sync.Mutex
	pending []fallbackResult
	index   map[tableKey]int
}

type fallbackResult struct {
	id    tableKey
	write replica.Write
}

// settleLater queues the settlement of a key that a fallback plan has merged to the view.
func (j Job) settleLater(v view) {
	value := v.value
	if v.redis != nil {
		value = v.redis.stored.Bytes
	}
	isStorable := v.state == kv.Resolved && len(value) <= kv.MaxValueBytes
	if !isStorable || j.isShadow { // the verdict of a shadow is only compared, and nobody reads it
		return
	}
	edit := seenKey{versions: v.fallback.versions}.edit(&kv.Entry{State: kv.Resolved})
	edit.Writer, edit.Waived = merge.Settler, merge.Unsettled|merge.Uncollected
	shown := kv.Entry{Key: j.key, Conflict: j.conflict()}
	j.t.showOverlaps(&shown, v, j.planned)
	edit.Overlaps = j.shared.overlapsToKeep(j.t, j.planned, &shown)
	w := replica.Write{Key: j.key, Delete: v.absent, Anew: true, Context: v.fallback.seen, Edit: &edit, Settles: true}
	w.BaseCreated = j.shared.creationOfRead(j.t, j.key, v.fallback.versions)
	if !v.absent {
		w.Value, w.Ends = value, j.t.resultAsVersion(j.versions, value)[0].Ends
		edit.Base = merge.Value{Bytes: value}
	}
	j.shared.store.fallbacks.add(fallbackResult{j.id(), w})
}

func (f *fallbackResults) add(result fallbackResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at, isPending := f.index[result.id]; isPending {
		f.pending[at] = result
		return
	}
	if f.index == nil {
		f.index = map[tableKey]int{}
	}
	f.index[result.id], f.pending = len(f.pending), append(f.pending, result)
}

func (f *fallbackResults) take() (all []fallbackResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, f.pending, f.index = f.pending, nil, nil
	return all
}

// settleFallbacks writes the queued settlements. If one is refused, the key's next read queues it again.
func (c *Core) settleFallbacks() {
	for _, result := range c.shared.store.fallbacks.take() {
		t, err := c.shared.store.tableAt(result.id.table, result.id.epoch)
		if err != nil || !t.isThreeWay() {
			continue
		}
		request := writeRequest{table: t, level: uncheckedLevel, policy: answerLater}
		if _, err := c.attemptInStep(request, []replica.Write{result.write}, nil); err != nil {
			t.views.forget(result.id.key)
			continue
		}
		c.outgoing.changed(t.partition(result.id.key), []string{result.id.key})
		c.noteActivity()
	}
}
