package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// ownedTables is a node's part in owned tables. It outlives incarnations, so the node's rows
// survive a restart in place.
type ownedTables struct {
	store       owned.Store
	owner       *owned.Owner
	stopCleanup func()
}

func (n *Node) startOwnedTables() {
	store, logger := engine.OwnedStore(n.Engine), n.cfg.Logger.With("node", n.cfg.Name)
	report := func(err error) { logger.Warn("repair of an owned table failed; retrying", "error", err) }
	cleaner := &owned.Cleaner{Store: store, Cluster: n.possibleOwners, Logger: logger}
	n.owned = ownedTables{store: store, owner: owned.StartOwner(n.cfg.Name, store, report), stopCleanup: cleaner.Start()}
}

// close stops the repair and the cleanup. If the engine is still running, it deletes the node's
// rows. It is idempotent.
func (o ownedTables) close() {
	o.stopCleanup()
	o.owner.Close()
}

// isForOwner reports whether the engine has refused a write because its table is owned. Finding out
// this way costs the writes to other tables nothing.
func isForOwner(err error) bool { return err != nil && errors.Is(err, owned.ErrPutOrDelete) }

// writeOwnedBatch writes this node's rows or, with a claim, those of a replica. It also deletes the
// rows of absent owners. A key may occur more than once.
func (n *Node) writeOwnedBatch(ctx context.Context, table string, w owned.Write) (kv.Written, error) {
	var indexes []int
	w.Rows, indexes = eventualkind.Deduplicate(w.Rows, func(row kv.KV) string { return row.Key })
	written, err := n.writeOwned(ctx, strings.Clone(table), w) // keeps the caller's string from escaping
	return eventualkind.Expand(written, indexes), err
}

func (n *Node) writeOwned(ctx context.Context, name string, w owned.Write) (kv.Written, error) {
	claim := w.Options.Internal.Claim
	if claim == nil && !w.IsDeleteOfOthers(n.cfg.Name) {
		return n.owned.owner.Write(ctx, name, w)
	}
	t, cluster, err := n.ownedTable(ctx, name)
	switch {
	case err != nil:
	case claim != nil:
		err = cmp.Or(w.Check(claim.Name), cluster.CheckClaim(*claim))
	default:
		err = cluster.CheckAbsent(w)
	}
	if err != nil {
		return kv.Written{}, err
	}
	return n.owned.store.Write(ctx, t, w)
}

// deleteMatchingOwned deletes rows of an absent owner.
func (n *Node) deleteMatchingOwned(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error) {
	t, cluster, err := n.ownedTable(ctx, table)
	if err != nil {
		return 0, err
	}
	return cluster.DeleteMatching(ctx, n.owned.store, t, p, eventualkind.WithOptions(o))
}

// ownedTable returns an owned table and its possible owners.
func (n *Node) ownedTable(ctx context.Context, name string) (t owned.Table, c owned.Cluster, _ error) {
	tables, err := n.owned.store.Tables()
	if err == nil {
		t, err = owned.Find(tables, name)
	}
	if err == nil {
		c, err = n.possibleOwners(ctx, name)
	}
	return t, c, err
}

// possibleOwners returns the members, and the replicas that have selected a table and may write it.
func (n *Node) possibleOwners(ctx context.Context, table string) (c owned.Cluster, _ error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return c, err
	}
	if c.Members, err = e.Members(ctx); err != nil {
		return c, err
	}
	i, err := n.incarnation(ctx)
	if err != nil {
		return c, err
	}
	replicas, err := i.replicas.Replicas(ctx)
	right := access.On(access.Write, table)
	for _, r := range replicas {
		if r.State != kv.ReadReplicaOffline && slices.Contains(r.Tables, table) && n.credentials.Users.Allows(r.User, right) {
			c.Replicas = append(c.Replicas, owned.Replica{Name: r.Name, Started: r.Started.UnixMicro(), Silence: r.Silence})
		}
	}
	return c, err
}
