package readreplica

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.Scanner = (*Replica)(nil)

// Get reads one key. Like every read of a selected table, it waits up to 5 s for the table's first
// copy, and then fails with kv.ErrNotReady.
//
// A key that is absent from the copy has no Context, so use kv.IfAbsent to create it conditionally.
// The exception is a table that a device can write offline.
func (r *Replica) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	switch reader, err := r.follower.Read(ctx, table); {
	case err != nil:
		return kv.Entry{}, err
	case reader.HasCopy():
		e, err := reported(ctx, reader).Get(key)
		if err != nil && r.device != nil {
			r.device.AddContext(table, &e)
		}
		recentsaves.Identify(&e)
		return e, err
	}
	return forward(ctx, r, func(c *rest.Client) (kv.Entry, error) { return c.Get(ctx, table, key) })
}

// Value is a faster Get that returns only the value. Reading the copy takes no lock and does not
// allocate.
func (r *Replica) Value(ctx context.Context, table, key string) ([]byte, error) {
	switch reader, err := r.follower.Read(ctx, table); {
	case err != nil:
		return nil, err
	case reader.HasCopy():
		return reported(ctx, reader).Value(key)
	}
	return forward(ctx, r, func(c *rest.Client) ([]byte, error) { return c.Value(ctx, table, key) })
}

// GetMany returns an entry for each key, including absent ones; see [kv.Scanner].
func (r *Replica) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	switch reader, err := r.follower.Read(ctx, table); {
	case err != nil:
		return nil, err
	case reader.HasCopy():
		entries, err := reported(ctx, reader).GetMany(keys)
		for i := 0; r.device != nil && i < len(entries); i++ {
			r.device.AddContext(table, &entries[i])
		}
		return recentsaves.IdentifyAll(entries, err)
	}
	return forward(ctx, r, func(c *rest.Client) ([]kv.Entry, error) { return c.GetMany(ctx, table, keys) })
}

// Match yields the entries that a pattern selects.
func (r *Replica) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return r.Scan(ctx, table, kv.Query{Pattern: p, AnyOrder: true})
}

// Scan yields the entries that a query selects, from one snapshot of the copy; see [kv.Scanner]. It
// forwards what the copy cannot answer: reads of a strong table's index and, on an eventual table,
// Pattern.Deleted and pages of a kv.Set with AnyOrder. Those may be ahead of the copy.
func (r *Replica) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return sequence(func(yield func(kv.Entry) bool) error {
		switch reader, err := r.follower.Read(ctx, table); {
		case err != nil:
			return err
		case reader.CanScan(q):
			return reported(ctx, reader).Scan(ctx, q, func(e kv.Entry) bool {
				recentsaves.Identify(&e)
				return yield(e)
			})
		}
		_, err := r.scanAtCore(ctx, table, q, yield)
		return err
	})
}

// ScanPage returns the entries that Scan yields, and a cursor with which any replica or node can
// continue after the query's Limit.
func (r *Replica) ScanPage(ctx context.Context, table string, q kv.Query) (page kv.Page, err error) {
	take := func(e kv.Entry) bool {
		page.Entries = append(page.Entries, e)
		return true
	}
	reader, err := r.follower.Read(ctx, table)
	switch {
	case err != nil:
	case reader.CanScan(q):
		page.Next, err = backend.EachOfPage(ctx, r, table, q, func(e kv.Entry) error {
			take(e)
			return nil
		})
	default:
		page.Next, err = r.scanAtCore(ctx, table, q, take)
	}
	return page, err
}

// scanAtCore forwards a scan. It restores the only version of each entry, which HTTP omits, because
// kv.Entry.Exists depends on it.
func (r *Replica) scanAtCore(ctx context.Context, table string, q kv.Query, take func(kv.Entry) bool) (next string, err error) {
	return forward(ctx, r, func(c *rest.Client) (string, error) {
		return c.ScanEach(ctx, table, q, func(e kv.Entry) bool {
			if len(e.Siblings) == 0 && !q.KeysOnly {
				e.Siblings = []kv.Version{{Value: e.Value, Expires: e.Expires, Content: e.Content, Type: e.Type}}
			}
			return take(e)
		})
	})
}

// Count returns the number of entries that Scan would yield.
func (r *Replica) Count(ctx context.Context, table string, q kv.Query) (n int, err error) {
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	q.KeysOnly, q.AnyOrder = true, false
	switch reader, err := r.follower.Read(ctx, table); {
	case err != nil:
		return 0, err
	case !reader.CanScan(q):
		return forward(ctx, r, func(c *rest.Client) (int, error) { return c.Count(ctx, table, q) })
	default:
		err = reported(ctx, reader).Scan(ctx, q, func(kv.Entry) bool {
			n++
			return true
		})
		return n, err
	}
}

// reported passes the version of a strong table's copy to kv.CallOptions.Report.
func reported(ctx context.Context, reader follower.Reader) follower.Reader {
	if reader.Version.Version == 0 {
		return reader
	}
	if report := kv.CallOptionsOf(ctx).Report; report != nil {
		report(reader.Version)
	}
	return reader
}

// sequence returns the elements that run yields, followed by its error.
func sequence[T any](run func(yield func(T) bool) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		continues := true
		err := run(func(element T) bool {
			continues = yield(element, nil)
			return continues
		})
		if err != nil && continues {
			yield(*new(T), err)
		}
	}
}
