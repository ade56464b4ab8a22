package gateway

// The verbs on the journal of conflicts are open to any user, because the keys that they concern are known only
// from the store's answer. They behave as if only the keys that the user may read existed.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// readableKeys returns a test of whether the user may read a key. It looks at each table only once.
func (v View) readableKeys(ctx context.Context) func(table, key string) bool {
	tables := map[string]access.Keys{}
	return func(table, key string) bool {
		keys, isKnown := tables[table]
		if !isKnown {
			if keys = v.user.Keys(access.Read, table); len(keys.Prefixes) > 0 && v.checkKeys(ctx, Get, table) != nil {
				keys = access.Keys{}
			}
			tables[table] = keys
		}
		return feed.HasKey(keys, key)
	}
}

// Conflicts implements [Store]. It lists conflicts of the keys that the user may read, and
// applies the limit after filtering.
func (v View) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	if err := v.check(Conflicts); err != nil {
		return nil, err
	}
	o := kv.GatherJournalOptions(opts...)
	if o.Table != "" {
		if err := cmp.Or(v.checkKeys(ctx, Get, o.Table), v.confirmIfEmpty(ctx, o.Table)); err != nil {
			return nil, err
		}
	}
	if v.readsAll() {
		return v.gateway.store.Conflicts(ctx, opts...)
	}
	m, err := v.startMeter(ctx, "")
	if err != nil {
		return nil, err
	}
	defer m.stop(ctx)
	mayRead := v.readableKeys(ctx)
	isHidden := func(c kv.Conflict) bool { return !mayRead(c.Table, c.Key) }
	all, err := v.gateway.store.Conflicts(ctx, append(slices.Clip(opts), onlyIf(func(table, key, _ string) bool { return mayRead(table, key) }))...)
	if o.Limit > 0 && slices.ContainsFunc(all, isHidden) { // only a node applies the filter
		all, err = v.gateway.store.Conflicts(ctx, append(slices.Clip(opts), kv.AtMost(0))...)
	}
	shown := without(all, isHidden)
	if o.Limit > 0 {
		shown = shown[:min(o.Limit, len(shown))]
	}
	return shown, err
}

// Conflict implements [Store]. The user needs the read role on the conflict's key.
func (v View) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	found, err := v.findConflict(ctx, Conflict, id, access.Read)
	if err != nil {
		return kv.Conflict{}, err
	}
	m, err := v.startMeter(ctx, "")
	if err != nil {
		return kv.Conflict{}, err
	}
	defer m.stop(ctx)
	return v.gateway.store.Conflict(ctx, found.ID)
}

// Resolve implements [Store]. The user needs the write role on the conflict's key.
func (v View) Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error) {
	found, err := v.findConflict(ctx, Resolve, id, access.Write)
	if err != nil {
		return kv.Written{}, err
	}
	resolve := func(ctx context.Context) (kv.Written, error) { return v.gateway.store.Resolve(ctx, found.ID, r) }
	if !v.user.IsEndUser() {
		return resolve(v.asWriter(ctx))
	}
	if v.mayOnlyAddFile(found.Table, found.Key) {
		return kv.Written{}, fileOfOthersError(found.Key)
	}
	return v.writeLimited(ctx, []plannedWrite{{table: found.Table, key: found.Key, size: int64(len(r.Value)), hasLimitedTTL: r.Delete}}, resolve)
}

// CheckResolve authorizes Resolve without running it, so that a server can refuse before it reads a
// large resolution. It returns the ID to pass to Resolve.
func (v View) CheckResolve(ctx context.Context, id string) (string, error) {
	found, err := v.findConflict(ctx, Resolve, id, access.Write)
	return found.ID, err
}

// Replay implements [Store]. It chooses code to run, so the user needs the admin role on the
// tables concerned, and must be allowed to choose the plugin.
func (v View) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	err := v.check(Replay)
	switch {
	case err != nil:
	case q.ID != "":
		var found kv.Conflict
		found, err = v.findConflict(ctx, Replay, q.ID, access.Admin)
		q.ID = found.ID
	case q.Table == "":
		err = v.user.Check(access.Everywhere(access.Admin))
	}
	if err == nil && q.Table != "" {
		err = v.user.Check(access.On(access.Admin, q.Table))
	}
	if err == nil {
		err = v.checkHandler(ctx, q.Table, q.Plugin)
	}
	if err != nil {
		return nil, err
	}
	return v.gateway.store.Replay(ctx, q)
}

// findConflict authorizes a verb on the conflict with the given ID or ID prefix. The store can match the ID of the
// result only to a conflict of a key on which the user has the role. For a user with the role on all tables, the
// result has nothing else.
func (v View) findConflict(ctx context.Context, verb Verb, id string, role access.Role) (kv.Conflict, error) {
	if err := v.check(verb); err != nil {
		return kv.Conflict{}, err
	}
	if v.user.Check(access.Everywhere(role)) == nil {
		return kv.Conflict{ID: id}, nil
	}
	m, err := v.startMeter(ctx, "")
	if err != nil {
		return kv.Conflict{}, err
	}
	defer m.stop(ctx)
	mayRead := v.readableKeys(ctx)
	isMeant := func(table, key, whole string) bool { return strings.HasPrefix(whole, id) && mayRead(table, key) }
	all, err := v.gateway.store.Conflicts(ctx, onlyIf(isMeant), kv.Briefly())
	if err != nil {
		return kv.Conflict{}, err
	}
	found := without(all, func(c kv.Conflict) bool { return !isMeant(c.Table, c.Key, c.ID) })
	switch len(found) {
	case 0:
		return kv.Conflict{}, fmt.Errorf("%w (asked for %.40q)", kv.ErrNoConflict, id)
	case 1:
		return found[0], v.checkRoleOnKey(ctx, role, found[0].Table, found[0].Key)
	}
	return kv.Conflict{}, fmt.Errorf("%w (%d begin with %.40q, give more of it)", kv.ErrNoConflict, len(found), id)
}

func (v View) checkRoleOnKey(ctx context.Context, role access.Role, table, key string) error {
	switch role {
	case access.Read:
		return v.checkKeys(ctx, Get, table, key)
	case access.Write:
		return v.checkKeys(ctx, Put, table, key)
	case access.Admin:
	}
	return v.user.Check(access.On(role, table))
}

// journalFilter implements caller.JournalFilter.
type journalFilter func(table, key, id string) bool

func (f journalFilter) Includes(table, key, id string) bool { return f(table, key, id) }

// onlyIf makes a listing skip the other conflicts before it reads or counts them.
func onlyIf(f journalFilter) kv.JournalOption {
	return func(o *kv.JournalOptions) { o.Internal.Filter = f }
}
