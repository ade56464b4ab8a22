package replica

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// Verbs has the verbs of a replica. Those in this file can concern a local table, whose keys are in an engine of the
// replica's own. The embedded Replica serves all other tables and verbs.
type Verbs struct {
	*readreplica.Replica

	process *Process
}

// Verbs returns the verbs of a process that has started.
func (r *Process) Verbs() Verbs { return Verbs{Replica: r.client, process: r} }

// Get implements the method of kvnode.Replica.
func (v Verbs) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Entry{}, err
	}
	return b.Get(ctx, table, key)
}

// Value implements the method of kvnode.Replica.
func (v Verbs) Value(ctx context.Context, table, key string) ([]byte, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.Value(ctx, table, key)
}

// GetMany implements the method of kvnode.Replica.
func (v Verbs) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.GetMany(ctx, table, keys)
}

// Match implements the method of kvnode.Replica.
func (v Verbs) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return node.FailedSeq[kv.Entry](err)
	}
	return b.Match(ctx, table, p)
}

// Scan implements the method of kvnode.Replica.
func (v Verbs) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return node.FailedSeq[kv.Entry](err)
	}
	return b.Scan(ctx, table, q)
}

// ScanPage implements the method of kvnode.Replica.
func (v Verbs) ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Page{}, err
	}
	return b.ScanPage(ctx, table, q)
}

// Count implements the method of kvnode.Replica.
func (v Verbs) Count(ctx context.Context, table string, q kv.Query) (int, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.Count(ctx, table, q)
}

// Watch implements the method of kvnode.Replica.
func (v Verbs) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return node.FailedSeq[kv.Change](err)
	}
	return b.Watch(ctx, table, p)
}

// WatchSince implements the method of kvnode.Replica.
func (v Verbs) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return b.WatchSince(ctx, table, p, since)
}

// Put implements the method of kvnode.Replica.
func (v Verbs) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	b, err := v.process.backendForGrowth(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Put(ctx, table, kvs, opts...)
}

// Delete implements the method of kvnode.Replica.
func (v Verbs) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Delete(ctx, table, keys, opts...)
}

// Remove implements the method of kvnode.Replica.
func (v Verbs) Remove(ctx context.Context, table, key string, value []byte, opts ...kv.WriteOption) (kv.Removal, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Removal{}, err
	}
	return b.Remove(ctx, table, key, value, opts...)
}

// DeleteMatching implements the method of kvnode.Replica.
func (v Verbs) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.DeleteMatching(ctx, table, p, opts...)
}

// Update implements the method of kvnode.Replica.
func (v Verbs) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	b, err := v.process.backendForGrowth(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Update(ctx, table, key, fn, opts...)
}

// Incr implements the method of kvnode.Replica.
func (v Verbs) Incr(ctx context.Context, table, key string, by int64, opts ...kv.WriteOption) (kv.Counted, error) {
	b, err := v.process.backendForGrowth(ctx, table)
	if err != nil {
		return kv.Counted{}, err
	}
	return b.Incr(ctx, table, key, by, opts...)
}

// Expire implements the method of kvnode.Replica.
func (v Verbs) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...kv.WriteOption) (kv.Written, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Expire(ctx, table, key, ttl, opts...)
}

// Persist implements the method of kvnode.Replica.
func (v Verbs) Persist(ctx context.Context, table, key string, opts ...kv.WriteOption) (kv.Written, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Persist(ctx, table, key, opts...)
}

// Table implements the method of kvnode.Replica.
func (v Verbs) Table(ctx context.Context, table string) (kv.TableInfo, error) {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return b.Table(ctx, table)
}

// ClearTable implements the method of kvnode.Replica.
func (v Verbs) ClearTable(ctx context.Context, table string) error {
	b, err := v.process.backend(ctx, table)
	if err != nil {
		return err
	}
	return b.ClearTable(ctx, table)
}

// PutFrom implements the method of kvnode.Replica.
func (v Verbs) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...kv.WriteOption) (kv.Written, error) {
	if v.process.isFromCluster(ctx, table) {
		return v.Replica.PutFrom(ctx, table, key, value, opts...)
	}
	whole, err := node.ReadWhole(ctx, v, table, value, kv.GatherOptions(opts...))
	if err != nil {
		return kv.Written{}, err
	}
	return v.Put(ctx, table, []kv.KV{{Key: key, Value: whole}}, opts...)
}

// OpenValue implements the method of kvnode.Replica.
func (v Verbs) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	if v.process.isFromCluster(ctx, table) {
		return v.Replica.OpenValue(ctx, table, key)
	}
	value, err := v.Value(ctx, table, key)
	if err != nil {
		return nil, err
	}
	return valueio.FromBytes(value), nil
}
