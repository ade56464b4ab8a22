package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/batches"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Get reads one key. With ErrNotFound it still returns an entry, whose Context records that the key
// was seen to be absent.
func (e *Engine) Get(ctx context.Context, table, key string) (entry kv.Entry, err error) {
	if err := tablerules.CheckKey(key); err != nil {
		return kv.Entry{}, err
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return kv.Entry{}, err
	}
	if t.hasSpilled() && !t.countsReads() {
		err = e.getSpilled(ctx, t, key, &entry)
		return entry, err
	}
	if e.readInto(ctx, &entry, t, key, true); t.countsReads() {
		e.shared.store.caches.countRead(t, key, entry.Exists())
	}
	if !entry.Exists() {
		return entry, kv.ErrNotFound
	}
	return entry, nil
}

// Value is a faster Get for callers that need no causal context. It returns the visible value,
// which the caller must not modify, and the dot of the write that stored it. If the value was
// resolved from siblings, the dot is zero.
func (e *Engine) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	if err := tablerules.CheckKey(key); err != nil {
		return nil, version, err
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return nil, version, err
	}
	value, version, err = e.value(ctx, t, key)
	if t.countsReads() {
		e.shared.store.caches.countRead(t, key, err == nil)
	}
	return value, version, err
}

func (e *Engine) value(ctx context.Context, t *table, key string) ([]byte, clock.Dot, error) {
	if t.hasTypedValues() {
		return e.redisValueOf(ctx, t, strings.Clone(key))
	}
	value, dot, ends, isSole := t.partition(key).soleValue(key)
	if isSole && (ends.IsNever() || len(e.shared.unexpired(t, []replica.Version{{Ends: ends}})) > 0) {
		return value, dot, nil
	}
	return e.resolvedValue(ctx, t, key)
}

// resolvedValue is value for a key that is absent, has expired or has siblings.
func (e *Engine) resolvedValue(ctx context.Context, t *table, key string) (value []byte, version clock.Dot, err error) {
	versions := t.readable(key, replica.Canonical(e.shared.unexpired(t, t.partition(key).versions(key))))
	if len(versions) > 1 && t.isThreeWay() {
		var entry kv.Entry
		if e.readMerged(ctx, &entry, t, strings.Clone(key), true); entry.Exists() {
			return entry.Value, version, nil
		}
		return nil, version, kv.ErrNotFound
	}
	if len(versions) == 1 {
		version = versions[0].Dot
	}
	if v := e.visibleView(ctx, t, key, versions); !v.absent {
		return v.value, version, nil
	}
	return nil, clock.Dot{}, kv.ErrNotFound
}

// GetMany returns an entry for each key, including absent ones; see kv.Scanner.
func (e *Engine) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	if len(keys) > kv.MaxBatch {
		return nil, &backend.BatchTooLargeError{Size: len(keys), Limit: kv.MaxBatch, Unit: "keys"}
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return nil, err
	}
	if t.hasSpilled() {
		reserved, err := e.reserveForReads(ctx, t, keys...)
		if err != nil {
			return nil, err
		}
		defer e.release(reserved)
	}
	entries := make([]kv.Entry, len(keys))
	for i, key := range keys {
		if err := tablerules.CheckKey(key); err != nil {
			return nil, err
		}
		if e.readInto(ctx, &entries[i], t, key, true); t.countsReads() {
			e.shared.store.caches.countRead(t, key, entries[i].Exists())
		}
	}
	return entries, nil
}

// readable waits until the node is ready, and returns the named table.
func (e *Engine) readable(ctx context.Context, name string) (*table, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	t, err := e.shared.store.table(name)
	if err != nil {
		return nil, e.shared.explainNoTable(err)
	}
	if t.isIncomplete() {
		err = e.awaitComplete(ctx, t)
	}
	return t, err
}

func (e *Engine) read(ctx context.Context, t *table, key string) (entry kv.Entry) {
	e.readInto(ctx, &entry, t, key, true)
	return entry
}

// readNow is read for callers that must not wait for other members.
func (e *Engine) readNow(ctx context.Context, t *table, key string) (entry kv.Entry) {
	e.readInto(ctx, &entry, t, key, false)
	return entry
}

// readInto is read for callers that would otherwise copy the entry. out must be zero.
func (e *Engine) readInto(ctx context.Context, out *kv.Entry, t *table, key string, mayWait bool) {
	all, seen := t.partition(key).readDots(key, make([]clock.Dot, 0, usualActors))
	versions := e.shared.unexpired(t, all)
	if t.needsEditToken(all, versions) {
		var merged kv.Entry // out must not escape to the heap
		r := e.readMerged(ctx, &merged, t, key, mayWait)
		*out, out.Context = merged, e.shared.tokenOfRead(t, r, &merged)
		return
	}
	var value *[]byte
	if len(versions) == 1 && !versions[0].Deleted && !t.hasTypedValues() && !isTyped(versions[0]) {
		out.Key, out.Value, out.State, out.Siblings = key, versions[0].Value, kv.Single, anonymousVersions(versions)
		e.shared.showExpiry(out, t, versions)
		t.showUnreadOfSole(out, versions)
		value = &out.Value
	} else {
		*out = e.entry(ctx, t, key, canonical(versions))
	}
	out.Context = e.shared.tokenOf(t, key, seen, all, versions, e.shared.infoOfRead(t, key, all, value))
}

// entry builds the Entry that a reader sees of versions, which must be in canonical order. It may
// modify the slice.
func (e *Engine) entry(ctx context.Context, t *table, key string, versions []replica.Version) kv.Entry {
	if e.shared.store.becameRedis(t, versions) {
		t = e.shared.store.current(t)
	}
	versions = t.readable(key, versions)
	v := e.visibleView(ctx, t, key, versions)
	out := kv.Entry{Key: key, Value: v.value, Deleted: v.absent, State: v.state, Siblings: anonymousVersions(t.shown(versions)), Reason: v.reason}
	e.shared.showExpiry(&out, t, versions)
	if len(versions) > 1 {
		out.Conflict, out.Merged = conflictID(t.name, t.epoch, key, siblingsHash(versions)), v.state == kv.Resolved && t.isThreeWay()
		if isUnmerged := v.state == kv.Quarantined || v.state == kv.Disabled; isUnmerged && t.isThreeWay() {
			v.origin, _ = t.soleOrigin(key, versions) // so that a copy of the key can be merged
		}
		out.Base, out.New = orDefault(v.origin, originOf(versions)).public()
		t.showOverlaps(&out, v, versions)
	} else {
		t.showUnreadOfSole(&out, versions)
	}
	if t.hasTypedValues() {
		e.shared.showRedisEntry(&out, t, v)
	}
	return out
}

// visibleView resolves the visible versions of a key, with a fast path for a single version.
func (e *Engine) visibleView(ctx context.Context, t *table, key string, versions []replica.Version) view {
	if len(versions) == 1 {
		return view{state: kv.Single, value: versions[0].Value}
	}
	return e.shared.viewOfSiblings(ctx, t, key, versions)
}

// canonical is like replica.Canonical, but returns a single version without copying it. That is
// safe because Engine.entry never modifies a single version.
func canonical(versions []replica.Version) []replica.Version {
	if len(versions) < 2 {
		return versions
	}
	return replica.Canonical(versions)
}

// isAbsent reports whether readers see no value at the key.
func isAbsent(e kv.Entry) bool { return !e.Exists() }

var _ kv.Scanner = (*Engine)(nil)

// Match yields the entries that a pattern selects, in key order for a table of type ordered_set and
// unordered otherwise. It yields every key that exists throughout the call; concurrent writes may
// or may not be seen. ErrBadPattern, ErrNoTable and ErrNotReady are yielded as the only element.
func (e *Engine) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return e.Scan(ctx, table, kv.Query{Pattern: p, AnyOrder: true})
}

// Scan is like Match, but a query can also set a range, an order and a limit; see [kv.Scanner].
func (e *Engine) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		if err := e.scan(ctx, table, q, func(found kv.Entry) bool { return yield(found, nil) }); err != nil {
			yield(kv.Entry{}, err)
		}
	}
}

// Count returns the number of entries that a query selects; see [kv.Scanner].
func (e *Engine) Count(ctx context.Context, table string, q kv.Query) (n int, err error) {
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	q.KeysOnly, q.AnyOrder, q.Reverse = true, true, false
	if backend.SelectsAll(q) {
		t, err := e.routedTable(ctx, table)
		if err != nil {
			return 0, err
		}
		if !t.hasTypedValues() { // a Redis value may be stored, and yet be empty for its readers
			return e.countAll(ctx, t)
		}
	}
	err = e.scan(ctx, table, q, func(kv.Entry) bool {
		n++
		return true
	})
	return n, err
}

// countAll takes the numbers that the replicas keep. It reads only the keys with siblings, which may merge into a delete.
func (e *Engine) countAll(ctx context.Context, t *table) (n int, _ error) {
	now, rule := e.shared.time(), t.expiryRule()
	for _, p := range t.parts {
		var conflicts []string
		p.view(func(r *replica.Replica) {
			n += r.Len() - r.NumEnded(now)
			hasExpired := func(key string) bool { return rule.Unexpired(r.Get(key), now) == nil }
			conflicts = slices.DeleteFunc(slices.Collect(r.Conflicts()), hasExpired)
		})
		for _, key := range conflicts {
			if err := ctx.Err(); err != nil {
				return 0, fmt.Errorf("count entries: %w", err)
			}
			if !e.read(ctx, t, key).Exists() {
				n--
			}
		}
	}
	return n, nil
}

// DeleteMatching deletes the keys that a pattern selects; see [kv.Scanner].
func (e *Engine) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (n int, err error) {
	switch o := kv.GatherOptions(opts...); {
	case p.Key == "" && p.JSONKey == "":
		return 0, fmt.Errorf("%w: it is empty; '*' deletes all keys", kv.ErrBadPattern)
	case p.Value != "":
		return 0, fmt.Errorf("%w: a value may change before its key is deleted; select by keys only", kv.ErrBadPattern)
	case o.Context != "" || o.Unchanged || o.Exists != nil:
		return 0, fmt.Errorf("%w (contexts and conditions are for writes of one key)", kv.ErrBadContext)
	}
	if t, err := e.shared.store.table(table); err == nil && t.hasOwnedKeys() {
		return 0, owned.ErrPutOrDelete
	}
	p.Deleted = false
	for q := (kv.Query{Pattern: p, AnyOrder: true, KeysOnly: true, Limit: kv.MaxBatch}); ; {
		var keys []string
		q.After, err = backend.EachOfPage(ctx, e, table, q, func(found kv.Entry) error {
			keys = append(keys, found.Key)
			return nil
		})
		if err != nil || len(keys) == 0 {
			return n, err
		}
		deleted, err := batches.Fit(keys, func(some []string) error {
			_, err := e.Delete(ctx, table, some, append(slices.Clip(opts), omitResult)...)
			return err
		})
		if n += deleted; err != nil {
			return n, fmt.Errorf("after %d keys: %w", n, err)
		}
		if q.After == "" {
			return n, nil
		}
	}
}

func (e *Engine) scan(ctx context.Context, table string, q kv.Query, yield func(kv.Entry) bool) error {
	s, err := backend.Select(table, q)
	if err != nil {
		return err
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return err
	}
	if !q.Index.IsZero() {
		return e.scanIndex(ctx, t, q, s, yield)
	}
	keys, reserved, err := e.keysToScan(ctx, t, s)
	if err != nil {
		return err
	}
	defer e.release(reserved)
	for key := range keys {
		entry, isSelected, err := e.pickWithinMemory(ctx, t, &s, key, &q)
		if err != nil {
			return fmt.Errorf("read entries: %w", err)
		}
		if !isSelected {
			continue
		}
		if e.shared.store.becameContent(t) {
			return errBecameContent
		}
		if s.Limit--; !yield(entry) || s.Limit == 0 {
			break
		}
	}
	return nil
}

// pick reads a key, and reports whether it matches the selection. A key with one version is
// filtered without building an entry.
func (e *Engine) pick(ctx context.Context, t *table, m *backend.Selection, key string, keyOnly bool) (kv.Entry, bool) {
	if !m.Range.Has(key) || !m.MatchKey(key) {
		return kv.Entry{}, false
	}
	switch versions := e.shared.unexpired(t, t.partition(key).versions(key)); {
	case t.hasTypedValues(): // the stored value may not be what readers see
	case replica.IsAbsent(versions), len(versions) == 1 && !m.MatchValue(versions[0].Value):
		return kv.Entry{}, false
	case len(versions) == 1 && keyOnly:
		return kv.Entry{Key: key}, true
	}
	entry := e.read(ctx, t, key)
	isSelected := (entry.Exists() || m.Deleted() && len(entry.Siblings) > 0) && m.MatchValue(entry.Value)
	if keyOnly {
		entry = kv.Entry{Key: key, Deleted: entry.Deleted}
	}
	return entry, isSelected
}

// pickWithinMemory is pickFor, and first waits for the memory of a spilled value that the query returns.
func (e *Engine) pickWithinMemory(ctx context.Context, t *table, m *backend.Selection, key string, q *kv.Query) (kv.Entry, bool, error) {
	if err := ctx.Err(); err != nil {
		return kv.Entry{}, false, err
	}
	mayLoad := t.hasSpilled() && !q.KeysOnly
	if mayLoad && m.Range.Has(key) && m.MatchKey(key) {
		reserved, err := e.reserveForStream(ctx, t, key)
		if err != nil {
			return kv.Entry{}, false, err
		}
		defer e.release(reserved)
	}
	entry, isSelected := e.pickFor(ctx, t, m, key, q)
	return entry, isSelected, nil
}

// pickFor is pick, but reads a spilled value only if the query tests or returns it.
func (e *Engine) pickFor(ctx context.Context, t *table, m *backend.Selection, key string, q *kv.Query) (kv.Entry, bool) {
	keyOnly := q.KeysOnly
	if !t.hasSpilled() || q.Value != "" {
		return e.pick(ctx, t, m, key, keyOnly)
	}
	if !m.Range.Has(key) || !m.MatchKey(key) {
		return kv.Entry{}, false
	}
	switch s, isSpilled := t.partition(key).spilled(key); {
	case !isSpilled:
		return e.pick(ctx, t, m, key, keyOnly)
	case keyOnly:
		return kv.Entry{Key: key}, len(e.shared.unexpired(t, []replica.Version{{Ends: s.Ends()}})) > 0
	}
	entry := e.read(ctx, t, key)
	return entry, entry.Exists()
}
