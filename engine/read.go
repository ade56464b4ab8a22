package engine

import (
	"context"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv/backend"
)

// Get reads one key. ErrNotFound comes with an entry whose Context is of use: it stands for "known to be absent".
func (e *Engine) Get(ctx context.Context, table, key string) (Entry, error) {
	if err := validKey(key); err != nil {
		return Entry{}, err
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return Entry{}, err
	}
	entry := e.read(ctx, t, key)
	if isAbsent(entry) {
		return entry, ErrNotFound
	}
	return entry, nil
}

// Value is Get for callers that need no token: it returns what readers see at the key, which must
// not be changed, and the write that has put it there. No single write has made what is seen of
// siblings: their version is the zero Dot.
func (e *Engine) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	if err := validKey(key); err != nil {
		return nil, version, err
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return nil, version, err
	}
	p := t.partition(key)
	if v, isSole := p.sole(key); isSole && !v.Deleted && len(e.core.unexpired([]replica.Version{v})) > 0 {
		return v.Value, v.Dot, nil
	}
	versions := t.visible(replica.Canonical(e.core.unexpired(p.versions(key))))
	if len(versions) == 1 {
		version = versions[0].Dot
	}
	if v := e.visibleView(ctx, t, key, versions); !v.absent {
		return v.value, version, nil
	}
	return nil, clock.Dot{}, ErrNotFound
}

// GetMany reads several keys, there or not; see kv.Scanner.
func (e *Engine) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	if len(keys) > MaxBatch {
		return nil, &backend.BatchTooLargeError{Size: len(keys), Limit: MaxBatch, Unit: "keys"}
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return nil, err
	}
	entries := make([]Entry, len(keys))
	for i, key := range keys {
		if err := validKey(key); err != nil {
			return nil, err
		}
		entries[i] = e.read(ctx, t, key)
	}
	return entries, nil
}

// readable returns a table once the node serves.
func (e *Engine) readable(ctx context.Context, name string) (*table, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	return e.core.store.table(name)
}

func (e *Engine) read(ctx context.Context, t *table, key string) Entry {
	versions, seen := t.partition(key).readDots(key, make([]clock.Dot, 0, usualActors))
	versions = e.core.unexpired(versions)
	entry := e.entry(ctx, t, key, canonical(versions))
	entry.Context = e.core.tokenOf(t, key, seen, versions)
	return entry
}

// entry shows versions, given in canonical order, as a reader sees them. It may change them.
func (e *Engine) entry(ctx context.Context, t *table, key string, versions []replica.Version) Entry {
	versions = t.visible(versions)
	v := e.visibleView(ctx, t, key, versions)
	out := Entry{Key: key, Value: v.value, Deleted: v.absent, State: v.state, Siblings: publicVersions(versions), Reason: v.reason}
	e.core.showExpiry(&out, t, versions)
	if len(versions) > 1 {
		out.Conflict = conflictID(t.name, t.epoch, key, siblingsHash(versions))
		out.Base, out.New = e.core.store.originOf(versions).public()
	}
	return out
}

// visibleView is what a reader sees of versions that the table shows.
func (e *Engine) visibleView(ctx context.Context, t *table, key string, versions []replica.Version) view {
	if len(versions) == 1 {
		return view{state: Single, value: versions[0].Value}
	}
	return e.core.viewOfSiblings(ctx, t, key, versions)
}

// canonical is replica.Canonical without the copy of a single version, which entry never changes.
func canonical(versions []replica.Version) []replica.Version {
	if len(versions) < 2 {
		return versions
	}
	return replica.Canonical(versions)
}

// isAbsent says whether readers see nothing at the key.
func isAbsent(e Entry) bool { return !e.Exists() }
