package engine

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// readAttempts bounds how often a read starts again because it lacked a record.
const readAttempts = 4

// readMerged reads a key of a three-way table that may have siblings. If a record is missing, the key
// may just have changed, or a version may have overtaken its ancestor. With mayWait the members are
// then asked. Otherwise the key is unavailable, and watchers are told when that ends.
func (e *Engine) readMerged(ctx context.Context, out *kv.Entry, t *table, key string, mayWait bool) (r seenKey) {
	isComplete := func() bool {
		r.versions, r.seen = t.partition(key).readDots(key, make([]clock.Dot, 0, usualActors))
		*out = e.entry(ctx, t, key, canonical(e.shared.unexpired(t, r.versions)))
		return !lacksRecords(out)
	}
	for range readAttempts {
		if isComplete() {
			return r
		}
		// If a write has replaced the siblings since they were read, no member needs to be asked: read the new ones.
		if !mayWait || !t.isCurrent(key, r.versions) {
			continue
		}
		if e.fetchRecords(ctx, t, key, isComplete) {
			return r
		}
		break
	}
	e.post(historyAwaited{tableKey{t.name, t.epoch, key}})
	return r
}

// lacksRecords reports whether an entry is unavailable because a record is missing.
func lacksRecords(e *kv.Entry) bool {
	return e.State == kv.Unavailable && strings.HasSuffix(e.Reason, errHistoryMissing.Error())
}

// readAvailable is readMerged, and tries again for up to timeout while the key is unavailable. The
// error is that of ctx.
func (e *Engine) readAvailable(ctx context.Context, out *kv.Entry, t *table, key string, timeout time.Duration) (seenKey, error) {
	for waited := time.Duration(0); ; waited += unavailablePause {
		r := e.readMerged(ctx, out, t, key, true)
		if out.State != kv.Unavailable || waited >= timeout {
			return r, nil
		}
		if !wait.Sleep(ctx, unavailablePause) {
			return r, ctx.Err()
		}
	}
}

// needsEditToken reports whether an ordinary token would not say enough about a read. all are the key's
// versions, and unexpired those that readers may see.
func (t *table) needsEditToken(all, unexpired []replica.Version) bool {
	return t.isThreeWay() && !t.hasTypedValues() && len(all) > 0 && (len(unexpired) != 1 || unexpired[0].Deleted)
}

func (t *table) isCurrent(key string, versions []replica.Version) (is bool) {
	t.partition(key).view(func(r *replica.Replica) { is = r.IsCurrent(key, versions) })
	return is
}

// readable is mergeable for a reader of the key. A repeated write or a settlement does not count if
// it would only undo a hidden delete. With visible deletes, the plan sees to that.
func (t *table) readable(key string, versions []replica.Version) []replica.Version {
	isDeleted := len(versions) > 1 && t.isThreeWay() && t.options.Deletes != kv.VisibleDeletes &&
		slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Deleted })
	if isDeleted {
		t.partition(key).view(func(r *replica.Replica) { isDeleted = r.AreValuesReplaced(key, versions) })
	}
	if isDeleted {
		return nil
	}
	return t.mergeable(versions)
}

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
	w := replica.Write{Key: j.key, Delete: v.absent, IsForced: true, Context: v.fallback.seen, Edit: &edit, Settles: true}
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
