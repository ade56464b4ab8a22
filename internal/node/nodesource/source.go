// Package nodesource implements [feed.Source] for a real node: its engine for one incarnation, and its
// replica of the strong tables.
package nodesource

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// pollInterval is how often AwaitStrong looks at the replica, which may not even exist yet.
const pollInterval = 20 * time.Millisecond

// Source reads one incarnation of a node.
type Source struct {
	// ClusterName is the name of the node's cluster.
	ClusterName string
	Engine      *engine.Engine
	// StrongView returns a view of the strong tables, or nil if the node has no replica.
	StrongView func() feed.StrongView
	// Sums is needed only for devices.
	Sums *SumCache
}

var _ feed.Source = Source{}

// Cluster implements feed.Source.
func (s Source) Cluster() feed.Cluster {
	origins, restoredAt := engine.Lineage(s.Engine)
	c := feed.Cluster{Name: s.ClusterName, Lineage: feed.Lineage{Origins: origins[:min(len(origins), feed.MaxOrigins)], RestoredAt: restoredAt}}
	ancestors := engine.Ancestors(s.Engine)
	c.Lineage.Ancestors, c.Lineage.AcceptedAt = ancestors.Origins[:min(len(ancestors.Origins), feed.MaxAncestors)], ancestors.AcceptedAt
	for _, m := range s.Members() {
		if m.Self {
			c.Self = m.Name
		}
		c.Cores = append(c.Cores, feed.Core{Name: m.Name, HTTP: m.HTTP, IsReached: m.Self || m.Connected && m.Ready})
	}
	return c
}

// Members lists the known members, including this one.
func (s Source) Members() []kv.Member {
	members, _ := s.Engine.Members(context.Background()) // never fails
	return members
}

// Now implements feed.Source.
func (s Source) Now() time.Time { return s.Engine.Time() }

// Tables implements feed.Source.
func (s Source) Tables() ([]feed.Table, error) {
	all, err := s.Engine.TableDefinitions()
	tables := make([]feed.Table, len(all))
	for i, t := range all {
		tables[i] = feed.Table{Name: t.Name, ID: engine.TableID(s.Engine, t), Options: t.Options}
		if t.Options.Merge != "" { // the mode is not among the options that replicas show
			tables[i].Options.Merge = ""
			tables[i].Access.AllowsOfflineWrites = kinds.CheckOffline(t.Options, t.Options.Merge, t.Name) == nil
		}
		if tables[i].Access.AllowsOfflineWrites {
			tables[i].Access.Handler, tables[i].Access.HandlerConfig = t.Active.Plugin, t.Active.Config
			tables[i].Access.SendTime = engine.SendTime(s.Engine, t.Name)
			if !t.Active.Disabled {
				tables[i].Access.HandlerSHA256 = t.Active.SHA256
				runRules, awaitsRules := engine.RunRules(s.Engine, t.Name)
				tables[i].Access = feed.FullAccess{
					Access: tables[i].Access, HandlerHasRules: t.Active.HasRules, RemovalsWin: t.Active.RemovalsWin,
					RunRules: runRules, HandlerLimits: limitsForDevices(t.Active), IsIncomplete: awaitsRules,
				}.AsAccess()
			}
		}
		for _, x := range t.Indexes {
			tables[i].Indexes = append(tables[i].Indexes, x.Index)
		}
	}
	return withRestored(tables, engine.Ancestors(s.Engine).HasTable), err
}

// limitsForDevices leaves out the limits of a built-in handler, since devices have their own copy of it.
func limitsForDevices(h *kv.Handler) kv.Limits {
	if _, isBuiltin := builtin.Find(h.Plugin); isBuiltin && !h.HasRules {
		return kv.Limits{}
	}
	return h.Limits
}

// withRestored sets Access.IsRestored.
func withRestored(tables []feed.Table, isRestored func(table string) bool) []feed.Table {
	for i := range tables {
		tables[i].Access.IsRestored = isRestored(tables[i].Name)
	}
	return tables
}

// restoredView is a view that says which of the strong tables have been restored.
type restoredView struct {
	feed.StrongView

	isRestored func(table string) bool
}

func (v restoredView) Tables() []feed.Table {
	return withRestored(slices.Clone(v.StrongView.Tables()), v.isRestored)
}

// Follow implements feed.Source.
func (s Source) Follow(t feed.Table) (feed.Log, error) {
	return s.open(context.Background(), t, kv.SinceNow, "")
}

// Copy implements feed.Source.
func (s Source) Copy(t feed.Table) (feed.Log, error) {
	return s.open(context.Background(), t, kv.SinceStart, "")
}

// Resume implements feed.Source. A token that it cannot read may be from a later release.
func (s Source) Resume(ctx context.Context, t feed.Table, token string) (feed.Log, error) {
	return s.resume(ctx, t, token, "")
}

func (s Source) resume(ctx context.Context, t feed.Table, token string, prefixes ...string) (feed.Log, error) {
	if token == "" || token == kv.SinceNow || token == kv.SinceStart {
		return nil, feed.ErrCannotResume
	}
	log, err := s.open(ctx, t, token, prefixes...)
	if errors.Is(err, kv.ErrCompacted) || errors.Is(err, kv.ErrBadToken) {
		return nil, feed.ErrCannotResume
	}
	return log, err
}

func (s Source) open(ctx context.Context, t feed.Table, since string, prefixes ...string) (feed.Log, error) {
	log, err := s.Engine.OpenChangeLogOf(ctx, t.Name, engine.EpochOf(s.Engine, t.Name, t.ID), since, prefixes...)
	if err != nil {
		return nil, err
	}
	return log, nil
}

// CatchUp implements feed.Source.
func (s Source) CatchUp(ctx context.Context) error { return s.Engine.CatchUp(ctx) }

// Strong implements feed.Source. A replica that has just started, and is older than the catalogue's
// list of the strong tables, counts as none. Otherwise tables that exist would be announced as absent.
func (s Source) Strong() (view feed.StrongView, pending []string) {
	if view = s.StrongView(); view != nil {
		if !s.isStarting(view.State()) {
			return restoredView{view, engine.Ancestors(s.Engine).HasTable}, nil
		}
		view.Close()
	}
	for _, directory := range s.Engine.Censuses() {
		pending = append(pending, directory.Names...)
	}
	slices.Sort(pending)
	return nil, slices.Compact(pending)
}

func (s Source) isStarting(at feed.StrongState) bool {
	return at.Staleness == kv.Forever && slices.ContainsFunc(s.Engine.Censuses(), func(d backend.TableDirectory) bool {
		return d.Origin == at.History && d.Version > at.Version
	})
}

// AwaitStrong implements feed.Source.
func (s Source) AwaitStrong(ctx context.Context, at feed.Position) error {
	for !s.hasReached(at) {
		if !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

func (s Source) hasReached(at feed.Position) bool {
	view, pending := s.Strong()
	if view == nil {
		return len(pending) == 0
	}
	defer view.Close()
	now := view.State()
	return now.History != at.History || now.Version >= at.Version
}
