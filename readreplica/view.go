package readreplica

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// View is the copy of the selected strong tables at one version, and at one time for expiry. Its reads
// never wait and are never forwarded. They fail with kv.ErrUnsupported for a table that is eventual,
// sharded or not selected, and with kv.ErrNotReady for a new one whose first copy is not complete.
type View struct {
	snapshot *follower.Snapshot
	now      time.Duration
}

// View calls read once, and returns its error. All reads of the view agree: they show whole
// transactions. The view may be stale; call [Replica.Sync] first, or set kv.CallOptions.AtLeast, to see
// a particular write. View waits up to 5 s for that version and for the first copies.
//
// A view delays nothing, but keeps replaced values in memory beyond Config.MaxBytes.
func (r *Replica) View(ctx context.Context, read func(*View) error) error {
	s, err := r.follower.AwaitView(ctx, kv.CallOptionsOf(ctx).AtLeast)
	if err != nil {
		return err
	}
	return read(&View{snapshot: s, now: r.follower.Now()})
}

// Version returns the version of the strong tables.
func (v *View) Version() uint64 { return v.snapshot.Version() }

// Get is like [Replica.Get].
func (v *View) Get(table, key string) (kv.Entry, error) {
	reader, err := v.snapshot.Strong(v.now, table)
	if err != nil {
		return kv.Entry{}, err
	}
	return reader.Get(key)
}

// Value is like [Replica.Value].
func (v *View) Value(table, key string) ([]byte, error) {
	reader, err := v.snapshot.Strong(v.now, table)
	if err != nil {
		return nil, err
	}
	return reader.Value(key)
}

// Scan is like [Replica.Scan], but cannot read an index.
func (v *View) Scan(table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return sequence(func(yield func(kv.Entry) bool) error {
		switch reader, err := v.snapshot.Strong(v.now, table); {
		case err != nil:
			return err
		case !reader.CanScan(q):
			return fmt.Errorf("%w: a view has no indexes: read the index outside it", kv.ErrUnsupported)
		default:
			return reader.Scan(context.Background(), q, yield)
		}
	})
}
