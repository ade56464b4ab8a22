package tables

// Creating, altering and dropping sharded tables.
//
// The meta group decides, as for any table. But requests read a sharded table's record from its shards,
// so a decision is written there before it is published. Otherwise a node could acknowledge a write to a
// dropped table. For a new table, that step creates the first shard.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.ShardManager = (*Store)(nil)

// Shards implements kv.ShardManager.
func (s *Store) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	t, err := s.findSharded(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), table)
	if err != nil { // the local replica may be behind
		t, err = s.findSharded(ctx, table)
	}
	if err != nil {
		return nil, err
	}
	return t.shards.cluster.Shards(ctx, t.Table), nil
}

// SplitShard implements kv.ShardManager.
func (s *Store) SplitShard(ctx context.Context, table, key string) error {
	t, err := s.findSharded(ctx, table)
	if err := cmp.Or(err, tablerules.CheckKey(key), refuseIdempotencyKey(ctx, "a shard split")); err != nil {
		return err
	}
	return t.shards.cluster.Split(ctx, t.Table, key)
}

// MergeShard implements kv.ShardManager.
func (s *Store) MergeShard(ctx context.Context, table, key string) error {
	t, err := s.findSharded(ctx, table)
	if err := cmp.Or(err, tablerules.CheckKey(key), refuseIdempotencyKey(ctx, "a merge of shards")); err != nil {
		return err
	}
	return t.shards.cluster.Merge(ctx, t.Table, key)
}

func (s *Store) findSharded(ctx context.Context, table string) (t shardedTable, err error) {
	err = s.readFound(ctx, table, s.unceded, func(_ *shard.View, r record) error {
		if !r.hasShards() {
			return errNotSharded(table)
		}
		t, err = s.shardedTable(ctx, r)
		return err
	})
	return t, err
}

func errNotSharded(table string) error {
	return fmt.Errorf("%w: %s is not sharded: back it up, drop it, create it again with --shards, and restore it with --merge", kv.ErrUnsupported, table)
}

func (s *Store) shardedTable(ctx context.Context, r record) (shardedTable, error) {
	attached, err := s.awaitShards(ctx)
	return shardedTable{new(r.asSharded()), s, attached}, err
}

func (r *record) asSharded() sharding.Table {
	plain := *r
	plain.layout = layout{}
	d := sharding.Definition{
		ID: r.shardsID, Name: r.name, Number: r.number, Separator: r.options.Shards.Separator,
		Record: string(codec.Encode(plain.code)), Revision: r.revision,
	}
	if r.isCeded {
		d.Revision = sharding.Ceded
	}
	return sharding.Table{Definition: d, Policy: r.options.Shards}
}

func (r *record) codeShards(c *codec.Coder) {
	p := &r.options.Shards
	c.Numbers(&r.shardsID)
	codec.Number(c, &p.Min)
	codec.Number(c, &p.Max)
	codec.Bytes(c, &p.Separator)
	for _, limit := range []*int64{&p.Keys, &p.Bytes, &p.Load} {
		codec.Number(c, limit)
	}
}

// shardCatalogue implements sharding.Catalogue.
type shardCatalogue struct{ store *Store }

func (c shardCatalogue) Sharded(main *shard.View) (all []sharding.Table, _ error) {
	records, err := c.store.directory.records(main)
	for i := range records {
		if records[i].hasShards() {
			all = append(all, records[i].asSharded())
		}
	}
	staged, unreadable := stagingsIn(main)
	for i := range staged {
		if staged[i].shardsID != 0 {
			all = append(all, staged[i].asSharded())
		}
	}
	return all, cmp.Or(err, unreadable)
}

func (shardCatalogue) IsReplaced(main *shard.View, t sharding.Definition) bool {
	var r record
	_, err := load(main, published.Key(t.Name), r.code)
	if t.IsStaged() {
		return err == nil && r.shardsID != t.ID && hasLeftStaging(main, t)
	}
	return err == nil && r.number >= t.Number && r.shardsID != t.ID
}

// enableShards makes the cluster ready for another sharded table.
func (s *Store) enableShards(ctx context.Context) error {
	if attached := s.shards.Load(); attached != nil {
		return attached.cluster.CheckRoom()
	}
	if err := awaitRaise(ctx, "shards", (*shard.View).AllowsShards, s.meta, s.data); err != nil {
		return err
	}
	return sharding.Enable(ctx, s.data)
}

// errShardsFirst stops a publication that has to reach some shards first.
var errShardsFirst = errors.New("the table's shards do not have the change yet")

func (p *publication) mustUpdateShards() bool {
	return p.old.hasShards() && p.old.shardsID != p.updated
}

func (p *publication) mustCreateShard() bool {
	return p.hasShards() && p.number != p.old.number && p.shardsID == 0
}

// prepareShards takes the step that errShardsFirst has asked for.
func (s *Store) prepareShards(ctx context.Context, p *publication) error {
	attached, err := s.awaitShards(ctx)
	if err != nil {
		return err
	}
	d := p.asSharded().Definition
	if !p.mustUpdateShards() {
		p.shardsID, err = attached.cluster.Create(ctx, d)
		return err
	}
	if p.isRestore() { // see discardStaging
		switch err := s.renew(ctx, staging{name: p.name, number: p.movedTo}, nil); {
		case errors.Is(err, errStagingLost):
			return nil // the next attempt finds out whether another node has published it
		case err != nil:
			return err
		}
	}
	if p.number != p.old.number {
		d = p.old.asSharded().Definition
		d.Revision = sharding.Dropped
	}
	d.ID, p.updated = p.old.shardsID, p.old.shardsID
	if err := attached.cluster.Alter(ctx, d); !errors.Is(err, sharding.ErrDropped) {
		return err
	}
	return nil
}

// publishDelay is how long Tidy leaves a decision that involves shards to the node that has made it.
const publishDelay = 3 * time.Second

// mustPostpone reports whether Tidy should leave a decision alone for now. It would create a second
// first shard in vain, or wait for an unavailable one and keep other tables waiting.
func (s *Store) mustPostpone(r record) bool {
	var old *sharding.Table
	attached := s.shards.Load()
	if attached != nil {
		old = attached.cluster.Table(r.name)
	}
	if old == nil && !r.hasShards() {
		return false
	}
	s.pendingSince.CompareAndSwap(0, int64(s.clock.Now()))
	return s.clock.Now()-time.Duration(s.pendingSince.Load()) < publishDelay || old != nil && !attached.cluster.IsAvailable(old.ID)
}

// revise raises a record's revision. A table's shards may have revisions that the meta group has lost in
// a recovery, and ignore lower ones. So theirs follow that group's version, which jumps in a recovery.
// They also skip the next revision, which is that of a freeze; see swapEmptySharded.
func (r *record) revise(tx *strong.Tx) error {
	if r.revision++; !r.hasShards() {
		return nil
	}
	view, err := tx.DependOn(decided.Key(r.name).Span())
	if err == nil {
		r.revision = max(r.revision+1, uint64(view.Version()))
	}
	return err
}

// reconcileShards settles the decisions that have reached some shards, and that the meta group has lost
// in a recovery. It repeats a drop, and replaces an alteration by the options that the table reports.
// That also ends the freeze of a restore that has died.
func (s *Store) reconcileShards(ctx context.Context, meta, data *shard.View) (err error) {
	attached := s.shards.Load()
	if attached == nil {
		return nil
	}
	for _, d := range attached.cluster.UnpublishedDefinitions() {
		if st, unreadable := loadStaging(data, d.Name); unreadable != nil || st.isFreezing {
			continue
		}
		var r record // the meta group may even lack the creation, which decide restores first
		if _, unreadable := load(meta, decided.Key(d.Name), r.code); unreadable == nil && (r.number < d.Number || r.isBehind(d)) {
			_, _, failure := s.decide(ctx, d.Name, s.supersede(d))
			err = errors.Join(err, failure)
		}
	}
	return err
}

func (r *record) isBehind(d sharding.Definition) bool {
	return r.isLive && r.number == d.Number && r.revision < d.Revision && d.Revision != sharding.Ceded
}

func (s *Store) supersede(d sharding.Definition) decision {
	return func(tx *strong.Tx, r *record) error {
		switch {
		case !r.isBehind(d):
			return nil
		case d.Revision == sharding.Dropped:
			return s.setLive(record{name: d.Name})(tx, r)
		}
		r.revision = d.Revision
		return r.revise(tx)
	}
}

// cedeShards closes the shards of all tables, whose records must have been ceded.
func (s *Store) cedeShards(ctx context.Context) error {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	all, err := shardCatalogue{s}.Sharded(view)
	if view.Close(); err != nil || len(all) == 0 {
		return err
	}
	attached, err := s.awaitShards(ctx)
	for i := 0; err == nil && i < len(all); i++ {
		err = attached.cluster.Alter(ctx, all[i].Definition)
	}
	return err
}

// checkShardsAltered returns an error if a table cannot get the given normalized options.
func (r *record) checkShardsAltered(next kv.TableOptions) error {
	switch {
	case !r.hasShards() && !next.Shards.IsZero():
		return errNotSharded(r.name)
	case next.Shards.Separator != r.options.Shards.Separator:
		return fmt.Errorf("%w: the key group separator is fixed when a table is created: create another table, and copy the entries there", kv.ErrBadOption)
	}
	return kinds.CheckSharded(next)
}
