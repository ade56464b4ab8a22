package publisher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

var errNoStrongReplica = errors.New("this node has no replica of the strong tables yet: follow another")

// peerCatchUp catches the core up with its peers, at most once. Without it, the full copy of a lagging
// core would make values go back.
type peerCatchUp struct {
	// cluster is set afterwards. It counts as reached only the members that were reached both before
	// and after, since one that connected meanwhile may have writes that the core still lacks.
	cluster *feed.Cluster
}

func (p *peerCatchUp) isDone() bool { return p.cluster != nil }

func (p *peerCatchUp) clusterOr(current *feed.Cluster) *feed.Cluster {
	return cmp.Or(p.cluster, current)
}

func (p *peerCatchUp) run(ctx context.Context, source feed.Source) error {
	if p.isDone() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	before := source.Cluster()
	if err := source.CatchUp(ctx); err != nil {
		return fmt.Errorf("this node cannot catch up with its peers: follow another: %w", err)
	}
	after := source.Cluster()
	after.Cores = slices.Clone(after.Cores)
	for i, core := range after.Cores {
		after.Cores[i].IsReached = core.IsReached && before.Reaches(core.Name)
	}
	p.cluster = &after
	return nil
}

// awaitCopies waits for the peers if the core lacks the table of a copy, and for the position if a copy
// is of a strong table.
func awaitCopies(ctx context.Context, source feed.Source, peers *peerCatchUp, copies []feed.Copy, position feed.Position) error {
	if len(copies) == 0 {
		return nil
	}
	isLacking, err := lacksTable(source, copies)
	if err == nil && isLacking {
		err = peers.run(ctx, source)
	}
	if err != nil || !slices.ContainsFunc(copies, func(c feed.Copy) bool { return c.Token == "" }) {
		return err
	}
	return awaitPosition(ctx, source, position)
}

func awaitPosition(ctx context.Context, source feed.Source, position feed.Position) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := source.AwaitStrong(ctx, position); err != nil {
		return fmt.Errorf("this node's strong tables have not reached version %d: follow another: %w", position.Version, err)
	}
	return nil
}

// lacksTable reports whether the core lacks the table of one of the copies. An eventual table must
// also have the copy's ID: the core may have an earlier one of that name, whose drop is still to come.
// For strong tables the position rules that out.
func lacksTable(source feed.Source, copies []feed.Copy) (bool, error) {
	tables, err := source.Tables()
	view, pending := source.Strong()
	if view != nil {
		defer view.Close()
		tables = slices.Concat(tables, view.Tables())
	}
	names, identities := map[string]bool{}, map[identity]bool{}
	for _, t := range tables {
		names[t.Name], identities[identityOf(t)] = true, true
	}
	for _, name := range pending {
		names[name] = true
	}
	return slices.ContainsFunc(copies, func(c feed.Copy) bool {
		return !names[c.Table] || c.Token != "" && !identities[identity{name: c.Table, id: c.ID}]
	}), err
}
