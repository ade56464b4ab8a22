package tables

// Sharded tables.
//
// The record of a sharded table is in the data shard like any other, but its rows are in shards of
// its own (package sharding). The verbs are the same code for both: a request is routed to a shard,
// and runs there on a derived Store, whose client is for that shard and which finds the table's record
// in the shard's descriptor. Reading the record thus also checks that the shard still serves the keys,
// and makes the commit depend on that.
//
// A node remembers which tables are sharded, so their requests do not involve the data shard. If it is
// wrong, the record or the descriptor says so, and the request starts again on the other path.

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// shards is a node's access to all sharded tables.
type shards struct {
	cluster *sharding.Cluster

	queues *strong.Queues
}

// AttachShards gives the Store a host of sharded tables, in place of any earlier one. The caller must
// keep calling Step on the result. It is for internal use.
func (s *Store) AttachShards(ctx context.Context, cfg sharding.Config, env sharding.Environment) (*sharding.Cluster, error) {
	c := sharding.New(cfg, &s.clock, shardCatalogue{s})
	if err := c.Step(ctx, env); err != nil {
		return nil, err
	}
	s.shards.Store(&shards{c, strong.NewQueues(strong.Client{Node: cfg.Node}, cfg.Scheduler)})
	return c, nil
}

// DetachShards undoes AttachShards.
func (s *Store) DetachShards() { s.shards.Store(nil) }

// awaitShards waits for AttachShards, which follows the cluster's first sharded table in a moment.
func (s *Store) awaitShards(ctx context.Context) (*shards, error) {
	for end := s.clock.Now() + raiseTimeout; ; {
		if attached := s.shards.Load(); attached != nil {
			return attached, nil
		}
		if s.clock.Now() >= end || !pause(ctx, s.data) {
			return nil, reword.As("this node's store of shards is not open: try another node, and see 'kvnode cluster health'", kv.ErrNotReady)
		}
	}
}

// shardedError stops a request that has met a sharded table in the data shard. It reaches the caller
// only from a transaction that began elsewhere.
type shardedError struct{ table sharding.Table }

func (e *shardedError) Error() string {
	return fmt.Sprintf("%v: %s is sharded, so a transaction must stay within one of its key groups and use no other table; "+
		"an interactive one names that group in advance (InKeyGroup, or ?table=&key=)", kv.ErrBadTxn, e.table.Name)
}

func (*shardedError) Unwrap() error { return kv.ErrBadTxn }

// shardedTable is a sharded table, as seen through a Store.
type shardedTable struct {
	*sharding.Table

	store  *Store
	shards *shards
}

// dispatch runs a request on the path for its table. The function for an unsharded table must look up
// the table before it has any effect, and the other may return sharding.ErrDropped only until then.
func dispatch[T any](ctx context.Context, s *Store, table string, unsharded func() (T, error), sharded func(shardedTable) (T, error)) (T, error) {
	t := shardedTable{store: s, shards: s.shards.Load()}
	if t.shards != nil {
		t.Table = t.shards.cluster.Table(table)
	}
	for hasWaited := false; ; {
		if t.Table != nil {
			if result, err := sharded(t); !errors.Is(err, sharding.ErrDropped) {
				return result, err
			}
		}
		result, err := unsharded()
		err = s.confirmReuse(ctx, table, err)
		found, ok := errors.AsType[*shardedError](err)
		switch {
		case !ok || found.table.Name != table:
			return result, err
		case t.Table != nil && t.ID == found.table.ID: // its drop has reached the shard first
			err, hasWaited = s.awaitSuccessor(ctx, t.Definition, hasWaited), true
		default:
			t.shards, err = s.awaitShards(ctx)
		}
		if t.Table = &found.table; err != nil {
			return result, err
		}
	}
}

// confirmReuse replaces an errKeyReused from the data shard if the table is sharded, or may be. A receipt
// is read before the table's record, and those of the data shard do not apply to sharded tables.
func (s *Store) confirmReuse(ctx context.Context, table string, err error) error {
	if table == "" || !errors.Is(err, errKeyReused) {
		return err
	}
	view, _, viewErr := s.data.View(ctx, strong.Read{})
	if viewErr != nil {
		return viewErr
	}
	defer view.Close()
	_, lookupErr := s.usable(view, table)
	if _, isSharded := errors.AsType[*shardedError](lookupErr); isSharded {
		return lookupErr
	}
	return err
}

// inGroup runs a request that stays within the group of a key. The callback gets the Store to use.
func inGroup[T any](ctx context.Context, s *Store, table, key string, do func(*Store) (T, error)) (T, error) {
	return dispatch(ctx, s, table, func() (T, error) { return do(s) }, func(t shardedTable) (result T, err error) {
		err = t.inGroup(ctx, key, func(s *Store) error {
			result, err = do(s)
			return err
		})
		return result, err
	})
}

// atKey is like inGroup, but the request may use all keys of the shard, and the key may be empty.
func atKey[T any](ctx context.Context, s *Store, table, key string, do func(*Store) (T, error)) (T, error) {
	return dispatch(ctx, s, table, func() (T, error) { return do(s) }, func(t shardedTable) (result T, err error) {
		err = t.at(ctx, sharding.Position{Key: key}, func(sc *scope) error {
			result, err = do(&sc.store)
			return err
		})
		return result, err
	})
}

func (t shardedTable) inGroup(ctx context.Context, key string, do func(*Store) error) error {
	if err := tablerules.CheckKey(key); err != nil {
		return err
	}
	return t.at(ctx, sharding.Position{Key: key}, func(sc *scope) error {
		sc.group = sharding.GroupOf(key, t.Separator)
		return do(&sc.store)
	})
}

// at runs a request at the shard that serves a position.
func (t shardedTable) at(ctx context.Context, p sharding.Position, do func(*scope) error) error {
	return t.shards.cluster.Route(ctx, &t.Definition, p, func(h *sharding.Shard, hint backend.Range) error {
		sc := &scope{Shard: h, table: t, first: p, last: p, hint: hint, numKeys: 1}
		sc.store = Store{shared: t.store.shared, scope: sc, data: strong.Client{Node: sc, Shard: h.ID}, clock: clock{sc, &h.Began}, queues: t.shards.queues}
		err := do(sc)
		if _, isFrozen := errors.AsType[*readOnlyError](err); isFrozen { // by a restore, for a moment
			err = sharding.ErrMisplaced
		}
		if !sharding.MustReroute(err) {
			h.Count(p.Key, sc.numKeys)
		}
		return err
	})
}

// scope is one attempt of a request at one shard. It implements strong.Caller.
type scope struct {
	*sharding.Shard

	table shardedTable
	store Store
	// The shard must serve the keys from first to last. It is believed to serve the range hint.
	first, last sharding.Position
	hint        backend.Range
	// group, unless it is zero, is the key group that the request must stay within.
	group backend.Range
	// numKeys is what the request adds to the shard's load.
	numKeys int
}

func (sc *scope) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Request == nil && sc.group.From != "" {
		call.Read.Prefetch = sharding.Rows.Key(sc.first.Key)
	} else if call.Request != nil && AddsValues(call.Request) {
		if err := sc.CheckSpace(); err != nil {
			return strong.Reply{Err: err}
		}
	}
	return sc.Shard.Call(ctx, call)
}

// record reads a table's record from the shard's descriptor.
func (sc *scope) record(from getter, name string) (record, error) {
	if name != sc.table.Name {
		return record{}, fmt.Errorf("%w: %s is sharded, so a transaction on it cannot also use %.128q: keep such data in one key group, or in unsharded tables",
			kv.ErrBadTxn, sc.table.Name, name)
	}
	row, err := from.Get(sharding.DescriptorKey)
	if err != nil {
		return record{}, err
	}
	d, err := sc.Decode(row)
	switch {
	case err != nil:
		return record{}, err
	case !d.Serves(sc.first) || !d.Serves(sc.last):
		return record{}, sharding.ErrMisplaced
	}
	r, err := sc.store.recordOf(d)
	r.keys = cmp.Or(sc.group, d.Range)
	return r, err
}

// recordOf returns the record in a descriptor, with its rows where a shard keeps them.
func (s *Store) recordOf(d *sharding.Descriptor) (record, error) {
	if d.Table.Revision == sharding.Dropped {
		return record{}, sharding.ErrDropped
	}
	place := &s.shardedRecords[d.Table.Number%shard.Table(len(s.shardedRecords))]
	known := place.Load()
	if known == nil || string(known.row) != d.Table.Record {
		known = &decoded{row: []byte(d.Table.Record)}
		if err := decode(shard.Entry{Key: sharding.DescriptorKey, Value: known.row}, known.record.code); err != nil {
			return record{}, err
		}
		known.record.movedTo = sharding.Rows
		place.Store(known)
	}
	return known.record, nil
}

// writeBlindly is like strong.Client.WriteByGuess, for a write that depends only on the descriptor. It
// usually needs no view, which on a node without a copy would be a further round trip.
func (sc *scope) writeBlindly(ctx context.Context, prepare func(getter) (shard.Write, bool)) (_ shard.Version, isDone bool, _ error) {
	row, ok := sc.RecentDescriptor(ctx)
	if !ok {
		return 0, false, nil
	}
	w, ok := prepare(fixedRow(row))
	if isValid := ok && w.Validate() == nil; !isValid {
		return 0, false, nil
	}
	version, err := sc.store.data.Write(ctx, []shard.Read{{Key: row.Key, Version: row.Version}}, w)
	return version, !errors.Is(err, kv.ErrConflict), err
}

// fixedRow is a getter for one row that has been read already.
type fixedRow shard.Entry

func (r fixedRow) Get(shard.Key) (shard.Entry, error) { return shard.Entry(r), nil }

func errOtherGroup(r *record, key string) error {
	advice := fmt.Sprintf("give such keys the same prefix up to the first %q", r.options.Shards.Separator)
	if r.options.Shards.Separator == "" {
		advice = "create the table with --key-group-separator, or without --shards"
	}
	return fmt.Errorf("%w: key %.64q is outside the key group %.64q of the sharded table %s: %s", kv.ErrBadTxn, key, r.keys.From, r.name, advice)
}

var (
	errShardedAck   = kinds.Sharded.CheckExcluded(kv.TableOptions{Ack: kv.AckAll})
	errShardedIndex = kinds.Sharded.Refuse(kinds.Indexes, "")
)
