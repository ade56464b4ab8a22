package rest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/kv"
)

// visible answers the questions that are about many tables as if there were only those that a user may
// read. What is hidden gives the same error as what is not there.
type visible struct {
	store    Store
	user     access.Session
	builtins []string
}

func (s *Server) visibleTo(t *tracked) visible {
	return visible{store: s.store, user: t.user, builtins: s.config.Builtins}
}

func (v visible) isAll() bool { return v.user.Check(access.Everywhere(access.Read)) == nil }

func (v visible) hides(table string) bool { return v.user.Check(access.On(access.Read, table)) != nil }

// without leaves the list as it is, since it is the store's.
func without[T any](list []T, isHidden func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), isHidden)
}

func (v visible) tables(ctx context.Context) ([]kv.TableInfo, error) {
	all, err := v.store.Tables(ctx)
	return without(all, func(t kv.TableInfo) bool { return v.hides(t.Name) }), err
}

func (v visible) status(ctx context.Context) (kv.Status, error) {
	status, err := v.store.Status(ctx)
	if err != nil || v.isAll() {
		return status, err
	}
	status.Tables, status.Keys, status.Conflicts = 0, 0, 0
	if status.Disc != "" { // it may name tables
		status.Disc = "something is wrong with it; a user who may read all tables is told what"
	}
	if !status.Ready {
		return status, nil
	}
	tables, err := v.tables(ctx)
	for _, t := range tables {
		status.Tables++
		status.Keys += t.Keys
		status.Conflicts += t.Conflicts
	}
	return status, err
}

func (v visible) conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	o := kv.GatherJournalOptions(opts...)
	if o.Table != "" {
		if err := v.user.Check(access.On(access.Read, o.Table)); err != nil {
			return nil, err
		}
	}
	if o.Table != "" || v.isAll() {
		return v.store.Conflicts(ctx, opts...)
	}
	all, err := v.store.Conflicts(ctx, append(slices.Clip(opts), kv.AtMost(0))...)
	shown := without(all, func(c kv.Conflict) bool { return v.hides(c.Table) })
	if o.Limit > 0 {
		shown = shown[:min(o.Limit, len(shown))]
	}
	return shown, err
}

// conflictID takes an ID or its beginning, and returns one for which the store finds no other conflict
// than of a table on which the user has the role.
func (v visible) conflictID(ctx context.Context, id string, role access.Role) (string, error) {
	if v.user.Check(access.Everywhere(role)) == nil {
		return id, nil
	}
	all, err := v.store.Conflicts(ctx)
	if err != nil {
		return "", err
	}
	found := without(all, func(c kv.Conflict) bool { return !strings.HasPrefix(c.ID, id) || v.hides(c.Table) })
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%w (asked for %.40q)", kv.ErrNoConflict, id)
	case 1:
		return found[0].ID, v.user.Check(access.On(role, found[0].Table))
	}
	return "", fmt.Errorf("%w (%d begin with %.40q, give more of it)", kv.ErrNoConflict, len(found), id)
}

// replay chooses code to run, which is for the admins of a table.
func (v visible) replay(ctx context.Context, q kv.ReplayQuery) (_ []kv.Replayed, err error) {
	switch {
	case q.ID != "":
		q.ID, err = v.conflictID(ctx, q.ID, access.Admin)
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
	return v.store.Replay(ctx, q)
}

func (v visible) plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	all, err := v.store.Plugins(ctx)
	if err != nil || v.isAll() {
		return all, err
	}
	return v.amongPlugins(all), nil
}

func (v visible) plugin(ctx context.Context, name string) ([]kv.PluginInfo, error) {
	all, err := v.store.Plugin(ctx, name)
	if v.isAll() || err != nil && !errors.Is(err, kv.ErrNoPlugin) && !errors.Is(err, kv.ErrAmbiguous) {
		return all, err
	}
	shown := v.amongPlugins(all)
	if len(shown) == 0 {
		return nil, fmt.Errorf("%w (asked for %.80q)", kv.ErrNoPlugin, name)
	}
	return shown, nil
}

// checkHandler refuses a handler that the user may not see, since the backup of a table has its module.
// A name that is not installed is judged as it would be afterwards, and refused in the same words.
func (v visible) checkHandler(ctx context.Context, table, ref string) error {
	if ref == "" || v.isAll() || slices.Contains(v.builtins, ref) {
		return nil
	}
	var allowed bool
	switch found, err := v.store.Plugin(ctx, ref); {
	case len(found) > 0:
		allowed = len(v.amongPlugins(found[len(found)-1:])) > 0 // a name stands for its newest module
	case errors.Is(err, kv.ErrNoPlugin):
		allowed = !v.hides(ref) || v.awaits(ctx, table, ref)
	case err != nil && !errors.Is(err, kv.ErrAmbiguous):
		return err
	}
	if !allowed {
		return fmt.Errorf("%w: the handler %.80q is neither built-in nor one of this user's tables; an admin of all tables can choose it",
			access.ErrForbidden, ref)
	}
	return nil
}

// awaits reports whether a table names the handler already.
func (v visible) awaits(ctx context.Context, table, handler string) bool {
	info, err := v.store.Table(ctx, table)
	return err == nil && info.Options.Handler == handler
}

// amongPlugins keeps the built-in ones and those of the user's tables: most are named after a table.
func (v visible) amongPlugins(all []kv.PluginInfo) (shown []kv.PluginInfo) {
	for _, p := range all {
		p.Tables, p.CandidateFor, p.Shadows = without(p.Tables, v.hides), without(p.CandidateFor, v.hides), without(p.Shadows, v.hides)
		p.Runs = nil // they count the conflicts of all tables
		if p.Builtin || !v.hides(p.Name) || len(p.Tables)+len(p.CandidateFor)+len(p.Shadows) > 0 {
			shown = append(shown, p)
		}
	}
	return shown
}
