package engine

import (
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/kv"
)

// view is what a reader sees of siblings: a pure function of the handler record, the key, and the
// siblings in canonical order. No node writes it back, so equal siblings give equal views and nodes
// never overwrite each other's merges.
type view struct {
	state  kv.State
	value  []byte
	absent bool
	reason string
	// verdict and fuel are for the journal. verdict is empty if no handler or policy was applied.
	verdict string
	fuel    uint64
	took    time.Duration
	// overlaps is empty unless the state is Resolved. isJournaled is set if the journal was given them.
	overlaps    overlaps
	isJournaled bool
	// reports has the rows for the people whose edits overlap. They are not cached.
	reports []reports.Row
	// redis is set in a Redis table, where value is the displayed form.
	redis *redisResult
	// The rest is set by a plan. origin is that of its only call, if it has just one. calls and edits
	// are not cached. isIncomplete means that the plan failed for lack of a record.
	origin       origin
	calls        *mergeCalls
	edits        []merge.Version
	isIncomplete bool
	// fallback is set if that was a fallback plan. It is not cached.
	fallback *fallbackRead
}

// stringBytes is the size of a string without its text.
const stringBytes = 16

// size returns the bytes that the view retains.
func (v view) size() int {
	n := len(v.value) + len(v.reason) + v.overlaps.size() + stringBytes*len(v.overlaps.places)
	if base := v.origin.given(); base != nil {
		n += len(base.Value)
	}
	if v.redis != nil {
		n += len(v.redis.stored.Bytes)
	}
	return n
}

// latest returns a view of the newest value, with the given state and reason. A value exists, since
// deletes alone are not a conflict.
func latest(versions []replica.Version, state kv.State, reason string) view {
	w := view{state: state, reason: reason}
	for _, v := range versions {
		if !v.Deleted {
			w.value = v.Value
		}
	}
	return w
}

// collapse drops versions that equal a later one, since identical values or several deletes are not
// a conflict. Input and output are in canonical order. If nothing is dropped it returns its
// argument.
func collapse(versions []replica.Version) []replica.Version {
	out := versions
	for i, v := range slices.Backward(versions) {
		if !slices.ContainsFunc(versions[i+1:], v.Equals) {
			continue
		}
		if len(out) == len(versions) {
			out = slices.Clone(versions)
		}
		out = slices.Delete(out, i, i+1)
	}
	return out
}

// viewOf turns a handler's verdict into what readers see.
func viewOf(versions []replica.Version, v Verdict) view {
	switch v.Kind {
	case kv.VerdictValue:
		return view{state: kv.Resolved, value: v.Value, verdict: string(v.Kind), fuel: v.Fuel, overlaps: overlapsOf(v)}
	case kv.VerdictDelete:
		return view{state: kv.Resolved, absent: true, verdict: string(v.Kind), fuel: v.Fuel, overlaps: overlapsOf(v)}
	case kv.VerdictKeep, kv.VerdictError:
	}
	state := kv.Kept
	if v.Kind == kv.VerdictError {
		state = kv.Failed
	}
	w := latest(versions, state, validText(v.Reason))
	w.verdict, w.fuel = string(v.Kind), v.Fuel
	return w
}

// policyView is what readers see of a conflict in a table without a handler.
func policyView(versions []replica.Version, p kv.Policy) view {
	if sum, ok := sumOfIncrements(versions); ok {
		return view{state: kv.Resolved, value: sum, verdict: kv.VerdictPolicy}
	}
	if p == kv.Keep {
		return latest(versions, kv.Kept, "")
	}
	last := versions[len(versions)-1]
	return view{state: kv.Resolved, value: last.Value, absent: last.Deleted, verdict: kv.VerdictPolicy}
}

// maxViews and maxViewBytes bound the cached views of a table and their values. Beyond either,
// arbitrary views are evicted.
const (
	maxViews     = 100_000
	maxViewBytes = 128 << 20
)

// viewCache caches a table's views by key. Each is valid for the siblings and handler record that
// it was computed from. Safe for concurrent use.
type viewCache struct {
	record    memo[catalogue.Handler, string] // the ID of the handler record
	rulesHash memo[viewRules, uint64]         // the hash of the rules, for watches
	running   runningPlans

	mu    sync.Mutex // guards what follows
	m     map[string]*cachedView
	bytes int // of the values in m
	peak  int // the largest size of m, since Go maps do not shrink
	// maxMemory bounds memoryLocked, unless it is 0.
	maxMemory int64
	// waived holds, by key, the siblings that may be resolved without their base.
	waived map[string]string
}

// viewRules is everything that a view depends on besides the key and its siblings.
type viewRules struct {
	handler    catalogue.Handler
	unresolved kv.Policy
	deletes    kv.Deletes
	expiry     replica.ExpiryRule
	plan       planRules
}

// looseViews decides when viewCache.drop reallocates the map: when it has held at least this many
// views, and has since shrunk by at least this factor.
const looseViews = 64

// viewInput identifies what a key's view was computed from. A conflict that was resolved without
// its base is resolved again once the base is known.
type viewInput struct {
	siblings, handler string
	deletes           kv.Deletes
	isNew, hasBase    bool
	rules             planRules
}

type cachedView struct {
	input viewInput
	view  view
}

func newViewCache() *viewCache {
	return &viewCache{m: map[string]*cachedView{}}
}

// fuelOf returns the fuel that the cached view of some siblings has taken, or 0.
func (c *viewCache) fuelOf(key, siblings string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v := c.m[key]; v != nil && v.input.siblings == siblings {
		return v.view.fuel
	}
	return 0
}

func (c *viewCache) get(key string, input viewInput) (view, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.m[key]
	if !ok || v.input != input {
		return view{}, false
	}
	return v.view, true
}

// underAnyRules is get for a caller that accepts any input.rules. It returns the zero view if there is none.
func (c *viewCache) underAnyRules(key string, input viewInput) view {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.m[key]
	if !ok {
		return view{}
	}
	input.rules = v.input.rules
	if v.input != input {
		return view{}
	}
	return v.view
}

func (c *viewCache) put(key string, input viewInput, v view) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(key)
	c.bytes += v.size()
	for len(c.m) >= maxViews || len(c.m) > 0 && (c.bytes > maxViewBytes || c.maxMemory > 0 && c.memoryLocked() > c.maxMemory) {
		c.removeAnyLocked()
	}
	c.m[key] = &cachedView{input: input, view: v}
	c.peak = max(c.peak, len(c.m))
}

// trim bounds the memory of the views from now on, and returns it. keepsOne spares the last view.
func (c *viewCache) trim(maxMemory int64, keepsOne bool) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.maxMemory = maxMemory; c.memoryLocked() > maxMemory && (len(c.m) > 1 || !keepsOne); {
		c.removeAnyLocked()
	}
	return c.memoryLocked()
}

func (c *viewCache) memoryLocked() int64 {
	const overhead = 512 // of each view, with its key
	return int64(c.bytes + len(c.m)*overhead)
}

func (c *viewCache) removeAnyLocked() {
	for key := range c.m {
		c.removeLocked(key)
		return
	}
}

func (c *viewCache) removeLocked(key string) {
	if held, ok := c.m[key]; ok {
		c.bytes -= held.view.size()
		delete(c.m, key)
	}
}

// forget removes the view of a key that is still a conflict.
func (c *viewCache) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(key)
}

// clear forgets all views.
func (c *viewCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.m, c.bytes, c.peak = map[string]*cachedView{}, 0, 0
}

// drop forgets a key that is no longer a conflict. When most views are gone, it discards the rest
// too, to free the map. They are recomputed on demand.
func (c *viewCache) drop(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(key)
	if delete(c.waived, key); len(c.waived) == 0 {
		c.waived = nil
	}
	if c.peak >= looseViews && len(c.m) <= c.peak/looseViews {
		c.m, c.bytes, c.peak = map[string]*cachedView{}, 0, 0
	}
}

// waive allows siblings to be resolved without their base, which no connected member has.
func (c *viewCache) waive(key, siblings string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waived == nil {
		c.waived = map[string]string{}
	}
	c.waived[key] = siblings
}

// clearWaivers undoes all calls of waive.
func (c *viewCache) clearWaivers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waived = nil
}

func (c *viewCache) isWaived(key, siblings string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waived[key] == siblings
}
