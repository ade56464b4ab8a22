package tables

// Creating, altering and dropping tables.
//
// The meta group alone decides which tables exist, but transactions run in the data group, and no
// transaction spans both. A change therefore takes two steps:
//
//  1. Decide: a transaction in the meta group writes the name's new record. A creation or a drop
//     gives it a number above all earlier ones, and an alteration raises its revision.
//  2. Publish: a transaction in the data group copies the record, unless a later one is already
//     there. The change takes effect at that version.
//
// Publishing is idempotent, so if a node fails between the steps, any other can finish the job
// (Store.Tidy). The call that failed reports ErrOutcomeUnknown.
//
// A drop is a record like any other, and records are never deleted. So a delayed publication cannot
// bring a table back, and numbers are never reused. Publishing a drop also adds the table to
// droppedTables, from where Tidy deletes its keys in batches.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// CreateTable creates a table. If it already exists, the call succeeds if the given options match,
// and otherwise returns kv.ErrTableExists.
func (s *Store) CreateTable(ctx context.Context, name string, o kv.TableOptions) error {
	_, err := s.EnsureTable(ctx, name, o)
	return err
}

// EnsureTable is like CreateTable, and also reports whether the table existed.
func (s *Store) EnsureTable(ctx context.Context, name string, o kv.TableOptions) (existed bool, err error) {
	if err := cmp.Or(Check(name, o), kinds.CheckSharded(kinds.NormalizeStrong(o, kv.TableOptions{}))); err != nil {
		return false, err
	}
	if kinds.Has(o, kinds.KeyRanges) { // a repeated or refused creation needs no room for a shard, and starts no hosts
		if err := s.readFound(ctx, name, s.unceded, func(_ *shard.View, r record) error {
			existed = true
			return checkSameOptions(r.options, o)
		}); existed {
			return true, err
		}
	}
	if err := s.checkLevel(ctx, o); err != nil {
		return false, err
	}
	r, isNew, err := s.decide(ctx, name, s.setLive(record{name: name, isLive: true, options: kinds.NormalizeStrong(o, kv.TableOptions{})}))
	return !isNew, cmp.Or(err, checkSameOptions(r.options, o))
}

// AlterTable changes a table's time to live, acknowledgement level and shard policy. Zero fields are
// left unchanged. The change is atomic, except that it reaches a sharded table shard by shard.
func (s *Store) AlterTable(ctx context.Context, name string, o kv.TableOptions) error {
	if err := cmp.Or(Check(name, o), refuseIdempotencyKey(ctx, "a change of options")); err != nil {
		return err
	}
	r, _, err := s.decide(ctx, name, func(tx *strong.Tx, r *record) error {
		switch next := kinds.NormalizeStrong(o, r.options); {
		case !r.isLive || next == r.options:
		case next.Type != r.options.Type || next.Storage != r.options.Storage:
			return fmt.Errorf("%w: the type and storage of a strong table are fixed when it is created: create another table, and copy the entries there", kv.ErrBadOption)
		case next.WatchPrevious != r.options.WatchPrevious:
			return fmt.Errorf("%w: watch_previous is fixed when a table is created: create another table, and copy the entries there", kv.ErrBadOption)
		default:
			return r.alter(tx, next)
		}
		return nil
	})
	if err == nil && !r.isLive {
		return kv.ErrNoTable
	}
	return err
}

// alter gives a table the normalized options, if they fit together.
func (r *record) alter(tx *strong.Tx, next kv.TableOptions) error {
	err := r.checkShardsAltered(next)
	if r.hasTypedValues() {
		err = cmp.Or(kinds.StrongRedis.CheckExcluded(next), err)
	}
	if err != nil {
		return err
	}
	r.options = next
	return r.revise(tx)
}

// DropTable atomically removes a table. Its keys are deleted later, by Tidy.
func (s *Store) DropTable(ctx context.Context, name string) error {
	if err := refuseIdempotencyKey(ctx, "a drop"); err != nil {
		return err
	}
	if attached := s.shards.Load(); attached != nil {
		if err := attached.cluster.RetireOrphans(ctx, name); err != nil {
			return err
		}
	}
	_, isNew, err := s.decide(ctx, name, s.setLive(record{name: name}))
	if err == nil && !isNew {
		return kv.ErrNoTable
	}
	return err
}

// Names returns the sorted names of all tables.
func (s *Store) Names(ctx context.Context) ([]string, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	all, err := s.directory.records(view)
	return namesOf(all), err
}

// Table describes a table. Unlike other reads, it works even if the name clashes with another
// group's.
func (s *Store) Table(ctx context.Context, name string) (info kv.TableInfo, err error) {
	err = s.readFound(ctx, name, s.liveRecord, func(view *shard.View, t record) error {
		size, err := s.sizeOf(ctx, view, t)
		info = kv.TableInfo{Name: name, Epoch: uint64(t.number), Options: t.options, Keys: int(size.Keys), Bytes: size.Bytes}
		info.Options.Consistency = kv.Strong
		if err == nil {
			info.Indexes, err = t.indexInfos(view)
		}
		if err == nil {
			info.Jobs, err = t.jobs(view, info.Keys)
		}
		return err
	})
	return info, err
}

// LocalSizes returns the names and sizes of all tables without asking another node. It is for internal use.
func (s *Store) LocalSizes(ctx context.Context) (sizes []kv.TableInfo, _ error) {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	all, err := s.directory.records(view)
	for _, r := range all {
		if r.hasShards() && s.shards.Load() == nil {
			continue
		}
		size, err := s.sizeOf(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), view, r)
		if err != nil {
			return nil, err
		}
		sizes = append(sizes, kv.TableInfo{Name: r.name, Keys: int(size.Keys), Bytes: size.Bytes})
	}
	return sizes, err
}

func (s *Store) sizeOf(ctx context.Context, view *shard.View, r record) (shard.Size, error) {
	if !r.hasShards() {
		return view.Size(r.rows())
	}
	t, err := s.shardedTable(ctx, r)
	if err != nil {
		return shard.Size{}, err
	}
	return t.size(ctx)
}

// decision modifies the record of a table name, or leaves it unchanged.
type decision func(*strong.Tx, *record) error

// setLive returns a decision that creates or drops a table, unless the name is already in that
// state.
func (s *Store) setLive(wanted record) decision {
	return func(tx *strong.Tx, r *record) (err error) {
		if r.isLive != wanted.isLive {
			*r = wanted
			r.number, err = s.nextNumber(tx)
		}
		return err
	}
}

// decide commits a decision in the meta group and publishes it. It returns the resulting record,
// and whether this call changed it.
func (s *Store) decide(ctx context.Context, name string, change decision) (r record, isNew bool, err error) {
	if err = cmp.Or(s.checkName(name), s.reconcileDecisions(ctx)); err != nil {
		return r, false, err
	}
	_, err = s.meta.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) (err error) {
		r = record{}
		if _, err := load(tx, decided.Key(name), r.code); err != nil {
			return err
		}
		old := r
		err = change(tx, &r)
		if isNew = r.isAfter(old); err != nil || !isNew {
			return err
		}
		return tx.Put(decided.Key(r.name), codec.Encode(r.code))
	})
	if errors.Is(err, kv.ErrConflict) {
		err = kv.ErrLocked
	}
	if err != nil || r.number == 0 {
		return r, false, err
	}
	// Publish even if another call made the decision. This call's reply must not reveal a decision
	// that readers cannot see yet.
	if err = s.publish(ctx, r); err != nil && isNew && !errors.Is(err, errWithdrawn) {
		err = errUnpublished(err)
	}
	return r, isNew, err
}

// errUnpublished does not wrap its cause, which would claim that nothing was written.
func errUnpublished(cause error) error {
	why := strings.NewReplacer(", nothing was written", "", "\n", "; ").Replace(cause.Error())
	return reword.As("the change is committed, and takes effect as soon as this is resolved: "+why, kv.ErrOutcomeUnknown)
}

// reconcileDecisions copies published records that the meta group lacks back into it. After a
// recovery the meta group's log may end earlier than the data group's, and it would otherwise
// assign a table number twice.
func (s *Store) reconcileDecisions(ctx context.Context) error {
	// Read the meta group first. If its view is from after a recovery, so is the data view.
	meta, _, err := s.meta.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer meta.Close()
	data, _, err := s.data.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer data.Close()
	if version, err := load(data, cededKey(), func(c *codec.Coder) { c.Format(format) }); version != 0 || err != nil {
		return cmp.Or(err, errCeded)
	}
	isNeeded, done, err := s.decisions.needsReconcile(meta)
	if err != nil || !isNeeded {
		return err
	}
	if err = s.reconcile(ctx, data); err == nil {
		done()
	}
	return err
}

func (s *Store) reconcile(ctx context.Context, data *shard.View) error {
	records, err := recordsIn(data, published)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(records, batchKeys/2) { // a transaction may read and write only so many keys
		if err := s.reconcileBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) reconcileBatch(ctx context.Context, records []record) error {
	_, err := s.meta.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) (err error) {
		for i := 0; err == nil && i < len(records); i++ {
			r, old := records[i], record{}
			r.layout = layout{}
			if _, err = load(tx, decided.Key(r.name), old.code); err == nil && r.isAfter(old) {
				err = tx.Put(decided.Key(r.name), codec.Encode(r.code))
			}
		}
		return err
	})
	return err
}

// nextNumber returns an unused table number, and makes the transaction conflict with every other
// decision. It relies on records never being deleted.
func (s *Store) nextNumber(tx *strong.Tx) (shard.Table, error) {
	view, err := tx.DependOn(decided.Span())
	if err != nil {
		return 0, err
	}
	return s.decisions.nextNumber(view)
}

// publish copies a record to the data shard, unless that already has it or a later one. The table
// keeps its layout.
func (s *Store) publish(ctx context.Context, r record) error {
	for p := (&publication{record: r}); ; {
		switch _, err := s.data.Transact(ctx, strong.TxOptions{}, p.write); {
		case errors.Is(err, errStagingLost):
			return cmp.Or(s.withdraw(ctx, p), errWithdrawn)
		case errors.Is(err, errShardsFirst):
			if err := s.prepareShards(ctx, p); err != nil {
				return err
			}
		case err != nil || !p.isRestore() || p.revision == restoredRevision:
			return err
		default: // the restore is published, and an alteration has followed it
		}
	}
}

// publication is a decision on its way to the data shard.
type publication struct {
	record

	// old is the record that it replaces. updated is the ID of the table whose shards have the decision.
	old     record
	updated uint64
}

func (p *publication) write(tx *strong.Tx) error {
	p.old = record{}
	_, err := load(tx, published.Key(p.name), p.old.code)
	if err != nil || !p.isAfter(p.old) {
		return err
	}
	if err := refuseCeded(tx); err != nil {
		return err
	}
	next := p.record
	switch {
	case p.isRestore():
		return p.swapIn(tx)
	case p.mustUpdateShards() || p.mustCreateShard():
		return errShardsFirst
	case p.old.number == p.number:
		next.layout = p.old.layout
	case p.old.isLive && !p.old.hasShards():
		err = abandonTable(tx, p.old)
	}
	return cmp.Or(err, next.save(tx))
}

func droppedKey(t shard.Table) shard.Key { return droppedTables.Key(strconv.FormatUint(uint64(t), 10)) }
