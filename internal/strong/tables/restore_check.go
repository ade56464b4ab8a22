package tables

// The checks that precede a restore. They change nothing.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxClaimBytes bounds the memory in which a check remembers the values of unique indexes, and
	// claimBytes is what each takes apart from its text. A duplicate among the rest is found when it is written.
	maxClaimBytes, claimBytes = 8 << 20, 64
	// maxScannedBytes bounds the existing rows that a check reads for an index that the table lacks.
	maxScannedBytes = 64 << 20
)

// CheckArchived is like Check, for a table in a backup.
func CheckArchived(name string, o kv.TableOptions) error {
	if err := cmp.Or(Check(name, o), kinds.CheckSharded(kinds.NormalizeStrong(o, kv.TableOptions{}))); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrBadBackup, err)
	}
	return nil
}

// CheckRestore returns an error if a table of a backup cannot be restored in the given mode.
func (s *Store) CheckRestore(ctx context.Context, name string, o kv.TableOptions, mode kv.RestoreMode) error {
	if err := CheckArchived(name, o); err != nil {
		return err
	}
	err := s.readFound(ctx, name, s.unceded, func(view *shard.View, t record) error {
		switch mode {
		case kv.RestoreReplace:
			return nil
		case kv.RestoreMerge:
			return t.checkSameRows(o)
		case kv.RestoreEmpty:
		}
		var full error
		err := s.eachRow(ctx, view, t, func(shard.Entry) bool {
			full = kv.ErrNotEmpty
			return false
		})
		o.Storage, o.TTL = "", cmp.Or(o.TTL, kv.NoTTL)
		return cmp.Or(err, full, checkSameOptions(t.options, o))
	})
	if errors.Is(err, kv.ErrNoTable) {
		return nil
	}
	return err
}

// checkSameRows refuses to mix the rows of a bag or a Redis table with those of another type.
func (r *record) checkSameRows(o kv.TableOptions) error {
	if (kinds.TraitsOf(&r.options) ^ kinds.TraitsOf(&o)).Has(kinds.ManyValues | kinds.TypedValues) {
		return fmt.Errorf("%w: it has type=%s", kv.ErrTableExists, r.options.Type)
	}
	return nil
}

// CheckBackup complements CheckRestore. It reads a whole backup, and returns an error if the selected
// strong tables conflict with the indexes of the existing ones, or if this node or one of the peers has
// no room for them. It also refuses to replace a table with one that lacks a unique index. It is for internal use.
func (s *Store) CheckBackup(ctx context.Context, from io.Reader, o kv.RestoreOptions, peers []restoring.Room) error {
	_, err := s.planRestore(ctx, from, backupCheck{options: o, needsUniqueIndexes: true}, peers)
	if errors.Is(err, kv.ErrNoTable) { // the groups have not been bootstrapped
		return nil
	}
	return err
}

func (s *Store) planRestore(ctx context.Context, from io.Reader, c backupCheck, peers []restoring.Room) (roomPlan, error) {
	view, _, err := s.data.View(ctx, strong.Read{})
	if err != nil {
		return roomPlan{}, err
	}
	defer view.Close()
	c.store, c.view = s, view
	for record, err := range archive.Read(from) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return roomPlan{}, err
		}
		if err := c.take(record); err != nil {
			return roomPlan{}, fmt.Errorf("table %.128s: %w", c.needs[len(c.needs)-1].table, err)
		}
	}
	c.endTable()
	return s.planRoom(ctx, view, c.needs, peers)
}

// findExisting is like unceded, but returns the zero value for a table that does not exist.
func (s *Store) findExisting(from getter, name string) (record, error) {
	t, err := s.unceded(from, name)
	if errors.Is(err, kv.ErrNoTable) {
		return record{}, nil
	}
	return t, err
}

// restoredRecord returns the options and indexes that a table has after a restore. Those of its
// indexes that it has already are as in the existing record, and the others have no hidden table.
func restoredRecord(existing record, t archive.Table, mode kv.RestoreMode) (record, error) {
	r := record{name: t.Name, isLive: true, options: kinds.NormalizeStrong(t.Options, kv.TableOptions{})}
	if existing.isLive && mode != kv.RestoreReplace {
		if r.options, r.indexes = existing.options, slices.Clone(existing.indexes); existing.transform != 0 {
			return r, errBusy(existing)
		}
	}
	for _, x := range t.AllIndexes() {
		if err := cmp.Or(jsonindex.CheckField(x.Field), r.addRestoredIndex(x, mode)); err != nil {
			return r, err
		}
	}
	return r, nil
}

func (r *record) addRestoredIndex(x kv.Index, mode kv.RestoreMode) error {
	switch i := r.findIndex(x.Field); {
	case mode == kv.RestoreMerge && (i >= 0 || r.hasShards()), i >= 0 && r.indexes[i].Index == x:
	case i >= 0:
		return jsonindex.OtherIndex(r.indexes[i].Index, x)
	case r.hasShards():
		return errShardedIndex
	case r.hasTypedValues():
		return errRedisLayout
	case len(r.indexes) == kv.MaxIndexes:
		return jsonindex.ErrTooManyIndexes
	default:
		r.indexes = append(r.indexes, index{Index: x, path: jsonindex.PathOf(x.Field)})
	}
	return nil
}

// keepIndexes returns a table of a backup with the non-unique indexes of the table that it replaces. They take the place of
// those that the backup has on the same fields.
func keepIndexes(t archive.Table, replaced record) (archive.Table, error) {
	for _, x := range replaced.indexes {
		if x.Unique {
			continue // the backup's rows may have duplicates; see checkUniqueIndexesOf
		}
		hasSameField := func(saved kv.Index) bool { return saved.Field == x.Field }
		t.Indexes, t.OptionalIndexes = append(slices.DeleteFunc(t.AllIndexes(), hasSameField), x.Index), nil
		if _, err := restoredRecord(record{}, t, kv.RestoreReplace); err != nil {
			return t, fmt.Errorf("its index on %q cannot be kept, so drop that index first: %w", x.Field, err)
		}
	}
	return t, nil
}

// checkUniqueIndexesOf keeps last night's backup from removing the unique index that was added this morning.
func (r *record) checkUniqueIndexesOf(existing record) error {
	for _, x := range existing.indexes {
		i := r.findIndex(x.Field)
		if isKept := i >= 0 && r.indexes[i].Unique; x.Unique && !isKept {
			return reword.As(fmt.Sprintf("the backup lacks its unique index on %q, so the table would accept duplicates: "+
				"drop that index, restore, and add it again", x.Field), kv.ErrIndexExists)
		}
	}
	return nil
}

// backupCheck is the state of one reading of a backup.
type backupCheck struct {
	store   *Store
	view    *shard.View
	options kv.RestoreOptions
	// needsUniqueIndexes requires that a restored table has the unique indexes of the existing one.
	needsUniqueIndexes bool
	// needs has one element for each selected table so far. isWanted says that the table whose rows are
	// being read is selected, and is therefore the last of these.
	needs    []roomNeed
	isWanted bool
	meter    rowMeter
	// existing is the table that those rows are added to, or zero, and restored is what it becomes.
	existing, restored record
	// claims has the key of each row of a unique index so far, as far as they fit.
	claims     map[claim]string
	claimBytes int
}

// claim is a value of a unique index.
type claim struct{ field, term string }

func (c *backupCheck) take(record archive.Record) error {
	switch {
	case record.Consistent != nil:
		c.endTable()
		if c.isWanted = c.options.Wants(record.Consistent.Name); c.isWanted {
			c.needs = append(c.needs, roomNeed{table: record.Consistent.Name})
			return c.begin(*record.Consistent, &c.needs[len(c.needs)-1])
		}
	case record.Row != nil && c.isWanted:
		if item := itemOf(record.Row); !hasExpired(item) {
			e := shard.Entry{Key: c.restored.rows().Key(item.Key), Value: item.Value}
			c.meter.add(e)
			rows := c.restored.indexRows(e)
			c.meter.addIndexRows(item.Key, rows)
			if c.options.Mode == kv.RestoreReplace { // an index that is kept may be new to these rows
				return checkIndexRows(item.Key, rows)
			}
			return c.checkRow(item)
		}
	}
	return nil
}

// endTable notes the size of the table whose rows have been read, if that is selected.
func (c *backupCheck) endTable() {
	if !c.isWanted {
		return
	}
	need := &c.needs[len(c.needs)-1]
	if need.size, c.meter = c.meter.footprint(), (rowMeter{}); need.isSharded {
		need.size = c.store.nodeShare(need.size)
	}
}

func (c *backupCheck) begin(t archive.Table, need *roomNeed) (err error) {
	if c.existing, err = c.store.findExisting(c.view, t.Name); err != nil {
		return err
	}
	if c.options.Mode == kv.RestoreReplace {
		if t, err = keepIndexes(t, c.existing); err != nil {
			return err
		}
	}
	if c.restored, err = restoredRecord(c.existing, t, c.options.Mode); err != nil {
		return err
	}
	if c.needsUniqueIndexes {
		if err := c.restored.checkUniqueIndexesOf(c.existing); err != nil {
			return err
		}
	}
	need.isSharded, c.claims, c.claimBytes = c.restored.hasShards(), map[claim]string{}, 0
	if need.existing, need.replaces = c.existing, c.options.Mode == kv.RestoreReplace; need.replaces {
		c.existing = record{}
	}
	isUnbuilt := func(x index) bool { return x.Unique && !x.isReady }
	if !c.existing.isLive || !slices.ContainsFunc(c.restored.indexes, isUnbuilt) {
		return nil
	}
	scanned := 0
	unreadable := c.view.Scan(c.existing.rows().Span(), store.Ascending, func(e shard.Entry) bool {
		scanned, err = scanned+rowBytes+len(e.Value), c.checkIndexes(e)
		return err == nil && scanned < maxScannedBytes
	})
	return cmp.Or(unreadable, err)
}

// checkRow checks an item against the indexes of the table that it is added to. Those of the backup
// alone need no check, since they were ready when it was made.
func (c *backupCheck) checkRow(item kv.KV) error {
	if !c.existing.isLive || len(c.restored.indexes) == 0 {
		return nil
	}
	e, err := c.view.Get(c.existing.rows().Key(item.Key))
	if err != nil || e.Version != 0 { // a merge keeps the existing value
		return err
	}
	e = shard.Entry{Key: c.existing.rows().Key(item.Key), Value: item.Value}
	if c.options.Mode == kv.RestoreMerge && !c.existing.fitsWithIndexRows(e) {
		return reword.As(fmt.Sprintf("key %.64q is too large to be written together with its index rows: "+
			"drop the table's indexes before the merge, or use --replace", item.Key), kv.ErrTxnTooLarge)
	}
	return c.checkIndexes(e)
}

// fitsWithIndexRows is false if no transaction can write an entry to the table.
func (r *record) fitsWithIndexRows(e shard.Entry) bool {
	bytes := len(e.Key) + len(e.Value)
	for _, row := range r.indexRows(e) {
		bytes += len(row.key) + len(e.Key.Name())
	}
	return bytes <= shard.MaxBytes
}

// checkIndexes returns an error if an entry cannot have its rows in the indexes of the restored table.
func (c *backupCheck) checkIndexes(e shard.Entry) error {
	key, rows := e.Key.Name(), c.restored.indexRows(e)
	err := checkIndexRows(key, rows)
	for i := 0; err == nil && i < len(rows); i++ {
		if rows[i].isShared {
			err = c.claim(key, rows[i])
		}
	}
	return err
}

func (c *backupCheck) claim(key string, row indexRow) error {
	value := claim{row.index.Field, row.key.Name()}
	if owner, isTaken := c.claims[value]; isTaken && owner != key {
		return errDuplicate(owner, key, row.index)
	}
	if c.claimBytes += claimBytes + len(value.term) + len(key); c.claimBytes <= maxClaimBytes {
		c.claims[value] = key
	}
	if row.index.table == 0 {
		return nil
	}
	hit, err := c.view.Get(row.key)
	if err != nil || hit.Version == 0 || string(hit.Value) == key {
		return err
	}
	if _, isCurrent, err := c.existing.follow(c.view, row.index, hit); !isCurrent {
		return err
	}
	return errDuplicate(string(hit.Value), key, row.index)
}
