package publisher

// The feed of a device that follows only some prefixes; see package feed.

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/cputime"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

// narrow returns those of some keys of a table that the device follows.
func (s *subscriptions) narrow(t feed.Table, keys access.Keys) access.Keys {
	if s.followed == nil || !kinds.IsPlain(t.Options) {
		return keys
	}
	return feed.Intersect(keys, *s.followed)
}

// copiedKeys returns the keys for which the token of the device's copy must have been issued.
func (c *catchUp) copiedKeys() access.Keys { return *cmp.Or(c.copy.Keys, &c.table.Access.Read) }

// addedKeys returns the prefixes of the feed that the device's copy lacks, at least in part.
func (c *catchUp) addedKeys() access.Keys {
	if c.copy == nil || c.copy.Keys == nil {
		return access.Keys{}
	}
	return feed.KeysWith(slices.DeleteFunc(slices.Clone(feed.PrefixesOf(c.table.Access.Read)), c.copy.Keys.Has)...)
}

// sendAdded completes a catch-up that has resumed, with the entries of the keys that are new to the device.
func (c *catchUp) sendAdded(ctx context.Context) error {
	added := c.addedKeys()
	if added.IsEmpty() || c.err != nil {
		return c.err
	}
	c.endTurn()
	if err := c.peers.run(ctx, c.publisher.cfg.Source); err != nil { // as before any first copy
		return err
	}
	reader, err := c.publisher.cfg.Devices.OpenTable(ctx, c.table)
	if err != nil {
		return err
	}
	c.turn = c.publisher.comparisonTurn // in a table without order, this visits all keys
	c.awaitTurn(ctx)
	table := &countedTable{TableReader: reader}
	watch, searchStart := cputime.Start(), time.Now()
	var searched time.Duration
	for key := range table.Keys(added) {
		searched += time.Since(searchStart)
		c.addIfNew(ctx, table, key)
		searchStart = time.Now()
		if c.err != nil {
			break
		}
	}
	c.endTurn() // charging may block
	if c.device.charge != nil {
		c.device.charge(c.table.Name, table.spent+watch.Limit(searched+time.Since(searchStart)))
	}
	return c.err
}

func (c *catchUp) addIfNew(ctx context.Context, table feed.TableReader, key string) {
	if feed.HasKey(*c.copy.Keys, key) { // it has followed a/b/, and now follows a/
		return
	}
	switch e, err := table.Get(ctx, key); {
	case err != nil:
		c.err = err
	case e.Exists():
		c.add(ctx, &e)
	}
}
