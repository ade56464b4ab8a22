package kvnode

// The verbs of a replica that can concern a local table. Its keys are in an engine of the replica's
// own, and package readreplica serves all other tables.

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Store = (*Replica)(nil)

// Get reads one key; see [readreplica.Replica.Get].
func (r *Replica) Get(ctx context.Context, table, key string) (Entry, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Entry{}, err
	}
	return b.Get(ctx, table, key)
}

// Value is a faster Get that returns only the value; see [readreplica.Replica.Value].
func (r *Replica) Value(ctx context.Context, table, key string) ([]byte, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.Value(ctx, table, key)
}

// GetMany returns an entry for each key; see [readreplica.Replica.GetMany].
func (r *Replica) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.GetMany(ctx, table, keys)
}

// Match yields the entries that a pattern selects; see [readreplica.Replica.Match].
func (r *Replica) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return failedSeq[Entry](err)
	}
	return b.Match(ctx, table, p)
}

// Scan yields the entries that a query selects; see [readreplica.Replica.Scan].
func (r *Replica) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return failedSeq[Entry](err)
	}
	return b.Scan(ctx, table, q)
}

// ScanPage returns the entries that Scan yields, and a cursor; see [readreplica.Replica.ScanPage].
func (r *Replica) ScanPage(ctx context.Context, table string, q Query) (Page, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Page{}, err
	}
	return b.ScanPage(ctx, table, q)
}

// Count returns the number of entries that Scan would yield; see [readreplica.Replica.Count].
func (r *Replica) Count(ctx context.Context, table string, q Query) (int, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.Count(ctx, table, q)
}

// Watch yields keys as they change; see [readreplica.Replica.Watch].
func (r *Replica) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return failedSeq[Change](err)
	}
	return b.Watch(ctx, table, p)
}

// WatchSince is a Watch that can be resumed; see [readreplica.Replica.WatchSince].
func (r *Replica) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.WatchSince(ctx, table, p, since)
}

// Put writes one or more keys; see [readreplica.Replica.Put].
func (r *Replica) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	b, err := processOf(r).BackendForGrowth(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Put(ctx, table, kvs, opts...)
}

// Delete removes one or more keys; see [readreplica.Replica.Delete].
func (r *Replica) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Delete(ctx, table, keys, opts...)
}

// Remove takes one value out of a key of a strong table; see [readreplica.Replica.Remove].
func (r *Replica) Remove(ctx context.Context, table, key string, value []byte, opts ...WriteOption) (Removal, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Removal{}, err
	}
	return b.Remove(ctx, table, key, value, opts...)
}

// DeleteMatching deletes the keys that a pattern selects; see [readreplica.Replica.DeleteMatching].
func (r *Replica) DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.DeleteMatching(ctx, table, p, opts...)
}

// Modify reads a key, and writes the result of fn; see [readreplica.Replica.Modify].
func (r *Replica) Modify(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return kv.Modify(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen; see [readreplica.Replica.Save].
func (r *Replica) Save(ctx context.Context, table string, seen Entry, value []byte, opts ...WriteOption) (Entry, error) {
	return r.saves.Save(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, seen, value, opts...)
}

// Update replaces the value of a key with the result of fn; see [readreplica.Replica.Update].
func (r *Replica) Update(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	b, err := processOf(r).BackendForGrowth(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Update(ctx, table, key, fn, opts...)
}

// Incr adds to the integer at a key; see [readreplica.Replica.Incr].
func (r *Replica) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error) {
	b, err := processOf(r).BackendForGrowth(ctx, table)
	if err != nil {
		return Counted{}, err
	}
	return b.Incr(ctx, table, key, by, opts...)
}

// Expire sets a key's time to live; see [readreplica.Replica.Expire].
func (r *Replica) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Expire(ctx, table, key, ttl, opts...)
}

// Persist removes a key's time to live; see [readreplica.Replica.Persist].
func (r *Replica) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Persist(ctx, table, key, opts...)
}

// Table describes a table; see [readreplica.Replica.Table].
func (r *Replica) Table(ctx context.Context, table string) (TableInfo, error) {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return TableInfo{}, err
	}
	return b.Table(ctx, table)
}

// ClearTable deletes all keys of a table; see [readreplica.Replica.ClearTable].
func (r *Replica) ClearTable(ctx context.Context, table string) error {
	b, err := processOf(r).Backend(ctx, table)
	if err != nil {
		return err
	}
	return b.ClearTable(ctx, table)
}

// PutFrom reads a value to its end and writes it; see [readreplica.Replica.PutFrom].
func (r *Replica) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (Written, error) {
	if processOf(r).IsFromCluster(ctx, table) {
		return r.Replica.PutFrom(ctx, table, key, value, opts...)
	}
	return putWhole(ctx, r, table, key, value, opts)
}

// OpenValue opens a value of any size for reading; see [readreplica.Replica.OpenValue].
func (r *Replica) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	if processOf(r).IsFromCluster(ctx, table) {
		return r.Replica.OpenValue(ctx, table, key)
	}
	value, err := r.Value(ctx, table, key)
	if err != nil {
		return nil, err
	}
	return valueio.FromBytes(value), nil
}
