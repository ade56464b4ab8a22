package tables

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// record is the state of a table name after its latest creation, change or drop. The zero value
// stands for a name that was never used.
type record struct {
	name string
	// number is greater than those of all earlier records. It is the key prefix of a live table,
	// until that is transformed or restored.
	number  shard.Table
	isLive  bool
	options kv.TableOptions
	// revision rises with each change of the options.
	revision uint64
	// isCeded says that the table is being adopted by another group.
	isCeded bool
	// keys is not stored. In a sharded table it is the range that the current request may use.
	keys backend.Range
	layout
}

func (r *record) hasManyValues() bool  { return kinds.TraitsOf(&r.options).Has(kinds.ManyValues) }
func (r *record) hasTypedValues() bool { return kinds.TraitsOf(&r.options).Has(kinds.TypedValues) }
func (r *record) hasShards() bool      { return kinds.TraitsOf(&r.options).Has(kinds.KeyRanges) }

// isAfter reports whether r is a later state of the name than other.
func (r *record) isAfter(other record) bool {
	return cmp.Or(cmp.Compare(r.number, other.number), cmp.Compare(r.revision, other.revision)) > 0
}

func (r *record) code(c *codec.Coder) {
	c.Format(format)
	codec.Bytes(c, &r.name)
	codec.Number(c, &r.number)
	c.Bool(&r.isLive)
	codec.Bytes(c, &r.options.Type)
	codec.Bytes(c, &r.options.Storage)
	codec.Bytes(c, &r.options.TTL)
	codec.Bytes(c, &r.options.Ack)
	c.Numbers(&r.revision)
	// The flag isRedis only makes an earlier release refuse the record, instead of serving typed values.
	hasLayout, isSharded, isRedis, wasRestored := !r.isZero(), r.hasShards(), r.hasTypedValues(), r.restoredAt != 0
	if c.Flags(&r.isCeded, &r.options.WatchPrevious, &hasLayout, &isSharded, &isRedis, &wasRestored); hasLayout {
		r.layout.code(c)
	}
	if wasRestored {
		codec.Number(c, &r.restoredAt)
	}
	if isSharded {
		r.codeShards(c)
	}
}

func (r *record) key(name string) (shard.Key, error) {
	if err := tablerules.CheckKey(name); err != nil {
		return "", err
	}
	if !r.keys.Has(name) {
		return "", errOtherGroup(r, name)
	}
	return r.rows().Key(name), nil
}

// write builds the write of a value. A nil ttl means the table's default.
func (r *record) write(name string, value []byte, ttl *time.Duration) (shard.Write, error) {
	k, err := r.key(name)
	defaultTTL, _ := r.options.TTL.Duration() // validated when the table was created
	w := shard.Write{Key: k, Value: value, RecordsPrevious: r.options.WatchPrevious, TTL: *cmp.Or(ttl, &defaultTTL)}
	if w.TTL == kv.Forever {
		w.TTL = 0
	}
	return w, cmp.Or(err, tablerules.CheckTTL(ttl))
}

// getter is a view or a transaction.
type getter interface {
	Get(k shard.Key) (shard.Entry, error)
}

// getOrAbsent reads a key. An absent key is not an error, and has no value.
func getOrAbsent(from getter, k shard.Key) (shard.Entry, error) {
	e, err := from.Get(k)
	if errors.Is(err, kv.ErrNotFound) {
		return shard.Entry{Key: k}, nil
	}
	return e, err
}

// load reads and decodes one of this package's internal rows. If the row is absent, it leaves the
// fields unchanged and returns version 0.
func load(from getter, k shard.Key, fields func(*codec.Coder)) (shard.Version, error) {
	e, err := getOrAbsent(from, k)
	if err != nil || len(e.Value) == 0 {
		return 0, err
	}
	return e.Version, decode(e, fields)
}

func decode(e shard.Entry, fields func(*codec.Coder)) error {
	if err := codec.Decode(e.Value, fields); err != nil {
		return fmt.Errorf("row %v: %w", e.Key, err)
	}
	return nil
}

// decoded caches a record together with the bytes that it was decoded from.
type decoded struct {
	row    []byte
	record record
}

// cachedRecord is the record of a live table at one version of the data shard.
type cachedRecord struct {
	stateID uint64
	at      shard.Version
	// read is the condition that the record has not changed since.
	read   shard.Read
	record *record
}

// liveRecord returns the record of a table, or kv.ErrNoTable. A transaction always reads the record,
// so that its commit depends on it.
func (s *Store) liveRecord(from getter, name string) (record, error) {
	if s.scope != nil {
		return s.scope.record(from, name)
	}
	if view, isView := from.(*shard.View); isView {
		if found := s.recordAt(view, name); found != nil {
			return *found.record, nil
		}
	}
	r, _, err := s.lookUp(from, name)
	if r == nil {
		return record{}, err
	}
	return *r, err
}

// recordAt returns the record of a live table in a view of the data shard, or nil if lookUp fails.
// Calls with the same name and version share the result, which must not be modified.
func (s *Store) recordAt(view *shard.View, name string) *cachedRecord {
	if last := s.lastLookup.Load(); last != nil && last.stateID == view.StateID() && last.at == view.Version() && last.record.name == name {
		return last
	}
	r, read, err := s.lookUp(view, name)
	if err != nil {
		return nil
	}
	found := &cachedRecord{view.StateID(), view.Version(), read, r}
	s.lastLookup.Store(found)
	return found
}

// lookUp reads the record of a table, which must not be modified. That of a dropped table is
// returned together with kv.ErrNoTable.
func (s *Store) lookUp(from getter, name string) (*record, shard.Read, error) {
	e, err := getOrAbsent(from, published.Key(name))
	if err != nil || len(e.Value) == 0 {
		return nil, shard.Read{}, cmp.Or(err, kv.ErrNoTable)
	}
	place := &s.records[int(e.Version%shard.Version(len(s.records)))]
	d := place.Load()
	if d == nil || !bytes.Equal(d.row, e.Value) {
		d = &decoded{row: e.Value}
		if err := decode(e, d.record.code); err != nil {
			return nil, shard.Read{}, err
		}
		place.Store(d)
	}
	if !d.record.isLive {
		err = kv.ErrNoTable
	}
	return &d.record, shard.Read{Key: e.Key, Version: e.Version}, err
}

func namesOf(records []record) (names []string) {
	for _, r := range records {
		names = append(names, r.name)
	}
	return names
}

// scanTable visits the entries of a table that is often empty, until visit returns false. It looks at the
// table's size first, because even an empty scan reads a neighbouring block from the disk. That block may
// have a value of megabytes, which no cache keeps, and the background tasks ask several times a second.
func scanTable(view *shard.View, t shard.Table, visit func(shard.Entry) bool) error {
	if size, err := view.StoredSize(t); err != nil || size.Keys == 0 {
		return err
	}
	return view.Scan(t.Span(), store.Ascending, visit)
}

func recordsIn(view *shard.View, t shard.Table) (all []record, unreadable error) {
	err := scanTable(view, t, func(e shard.Entry) bool {
		var r record
		unreadable = decode(e, r.code)
		all = append(all, r)
		return unreadable == nil
	})
	return all, cmp.Or(err, unreadable)
}

// Check returns an error if the name or the options are not valid for a strong table.
func Check(name string, o kv.TableOptions) error {
	if !tablerules.IsName(name) {
		return kv.ErrBadTableName
	}
	return kinds.CheckStrong(o)
}

// checkSameOptions returns an error that says how an existing table differs from the requested one.
func checkSameOptions(existing, req kv.TableOptions) error {
	watchPrevious := req.WatchPrevious
	switch req = kinds.NormalizeStrong(req, existing); {
	case existing.Type != req.Type:
		return fmt.Errorf("%w: it has type=%s", kv.ErrTableExists, existing.Type)
	case existing.WatchPrevious != watchPrevious:
		return fmt.Errorf("%w: it has watch_previous=%t", kv.ErrTableExists, existing.WatchPrevious)
	case kinds.Has(req, kinds.KeyRanges) && !kinds.Has(existing, kinds.KeyRanges):
		return fmt.Errorf("%w: it is not sharded", kv.ErrTableExists)
	case existing.Shards != req.Shards:
		return fmt.Errorf("%w: it is not sharded in the same way: see 'kvnode table info'", kv.ErrTableExists)
	case existing.Storage != req.Storage:
		return fmt.Errorf("%w: it has storage=%s", kv.ErrTableExists, kinds.StorageName(existing.Storage))
	case existing.Ack != req.Ack:
		return fmt.Errorf("%w: it has ack=%s", kv.ErrTableExists, existing.Ack)
	case existing.TTL != req.TTL:
		return fmt.Errorf("%w: it has ttl=%s", kv.ErrTableExists, cmp.Or(existing.TTL, kv.NoTTL))
	}
	return nil
}
