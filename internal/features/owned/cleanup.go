package owned

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Cleanup decides whose rows a core deletes from one table. It is a pure state machine, and its
// zero value is ready to use.
type Cleanup struct {
	// absentSince has, for each absent owner, the first of the consecutive steps that missed it.
	absentSince map[string]time.Duration
}

// Step returns those owners of rows that have been absent for the grace period. Only the time
// counts during which this core may clean: one that was cut off itself knows nothing about the
// others.
func (c *Cleanup) Step(now, grace time.Duration, cluster Cluster, owners []string) (gone []string) {
	before := c.absentSince
	c.absentSince = map[string]time.Duration{}
	if !cluster.mayClean() {
		return nil
	}
	for _, owner := range owners {
		if cluster.isLive(owner) {
			continue
		}
		since, wasAbsent := before[owner]
		if !wasAbsent {
			since = now
		}
		if c.absentSince[owner] = since; now-since >= grace {
			gone = append(gone, owner)
		}
	}
	return gone
}

// Cleaner runs the cleanup of all owned tables at a core.
type Cleaner struct {
	Store Store
	// Cluster describes the possible owners of a table.
	Cluster func(ctx context.Context, table string) (Cluster, error)
	Logger  *slog.Logger

	start  time.Time
	tables map[Table]*cleanedTable
}

type cleanedTable struct {
	Cleanup

	// owners are the names that had rows at this version of the table.
	owners  []string
	version any
}

// Start runs the cleanup in the background until stop is called.
func (c *Cleaner) Start() (stop func()) {
	c.start, c.tables = time.Now(), map[Table]*cleanedTable{}
	return poll(c.cleanAll, func(err error) { c.Logger.Warn("cleanup of an owned table failed; retrying", "error", err) })
}

func (c *Cleaner) cleanAll(ctx context.Context) (hasTables bool, err error) {
	tables, _ := c.Store.Tables() // none, while the store is not ready
	tables = slices.DeleteFunc(tables, func(t Table) bool { return t.Grace == kv.Forever })
	maps.DeleteFunc(c.tables, func(t Table, _ *cleanedTable) bool { return !slices.Contains(tables, t) })
	for _, t := range tables {
		if c.tables[t] == nil {
			c.tables[t] = new(cleanedTable)
		}
		if failure := c.clean(ctx, t, c.tables[t]); failure != nil {
			err = errors.Join(err, fmt.Errorf("table %s: %w", t.Name, failure))
		}
	}
	return len(tables) > 0, err
}

func (c *Cleaner) clean(ctx context.Context, t Table, state *cleanedTable) error {
	cluster, err := c.Cluster(ctx, t.Name)
	if err != nil {
		return err
	}
	if version := c.Store.Version(t); cluster.mayClean() && version != state.version {
		owners, err := c.listOwners(ctx, t)
		if err != nil {
			return err
		}
		state.owners, state.version = owners, version
	}
	for _, owner := range state.Step(time.Since(c.start), t.Grace, cluster, state.owners) {
		if err := c.deleteRows(ctx, t, owner); err != nil {
			return err
		}
	}
	return nil
}

// listOwners reads one key of each owner. Keys without a slash, which only a restore can add, have
// none.
func (c *Cleaner) listOwners(ctx context.Context, t Table) (owners []string, _ error) {
	for from := ""; ; {
		keys, err := keysOf(ctx, c.Store, t, kv.Query{Key: "*/*", From: from, Limit: 1})
		if err != nil || len(keys) == 0 {
			return owners, err
		}
		owner, _, _ := strings.Cut(keys[0], "/")
		owners, from = append(owners, owner), owner+string('/'+1)
	}
}

func (c *Cleaner) deleteRows(ctx context.Context, t Table, owner string) error {
	n, err := deleteSelected(ctx, c.Store, t, kv.Query{Prefix: prefixOf(owner)}, kv.WithAck(kv.AckLocal))
	if err == nil && n > 0 {
		c.Logger.Info("deleted the rows of an absent owner", "table", t.Name, "owner", owner, "keys", n)
	}
	return err
}

// deleteSelected deletes the keys that a query selects among those of one owner, and counts them.
func deleteSelected(ctx context.Context, s Store, t Table, q kv.Query, opts ...kv.WriteOption) (n int, _ error) {
	keys, err := keysOf(ctx, s, t, q)
	if err != nil {
		return 0, err
	}
	for batch := range slices.Chunk(keys, repairKeys) {
		if _, err := s.Write(ctx, t, Delete(batch, opts...)); err != nil {
			return n, err
		}
		n += len(batch)
	}
	return n, nil
}

func keysOf(ctx context.Context, s Store, t Table, q kv.Query) (keys []string, err error) {
	q.KeysOnly = true
	err = s.Scan(ctx, t, q, func(e kv.Entry) bool {
		keys = append(keys, e.Key)
		return true
	})
	return keys, err
}
