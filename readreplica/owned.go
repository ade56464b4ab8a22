package readreplica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// ownerCoreWait is long enough for a move to another core.
const ownerCoreWait = 500 * time.Millisecond

var errNoCore = errors.New("no node can be reached")

// startOwner starts the repair of the replica's rows.
func (r *Replica) startOwner(cfg follower.Config) {
	store := ownedStore{r, caller.Claim{Name: cfg.Name, Started: cfg.Started.UnixMicro()}}
	r.owner = owned.StartOwner(cfg.Name, store, func(err error) {
		r.follower.Report(follower.Event{Kind: follower.RepairFailed, Err: err})
	})
}

// isOwned reports whether a table is selected and owned. If so, it waits for the first copy.
func (r *Replica) isOwned(ctx context.Context, table string) (bool, error) {
	if !r.follower.Snapshot().IsSelected(table) {
		return false, nil
	}
	t, _, err := r.follower.Describe(ctx, table)
	if err != nil || !kinds.Has(t.Options, kinds.OwnedKeys) {
		return false, err
	}
	if _, err := r.follower.Read(ctx, table); err != nil && !errors.Is(err, ErrStale) {
		return false, err
	}
	return true, nil
}

// ownedStore implements [owned.Store]. It reads the copy and writes at the core.
type ownedStore struct {
	replica *Replica
	claim   caller.Claim
}

func (s ownedStore) Tables() ([]owned.Table, error) {
	return s.replica.follower.Snapshot().OwnedTables(), nil
}

func (s ownedStore) Version(t owned.Table) any {
	_, version := s.replica.follower.Snapshot().OwnedCopy(t)
	return version
}

func (s ownedStore) Scan(ctx context.Context, t owned.Table, q kv.Query, visit func(kv.Entry) bool) error {
	reader, _ := s.replica.follower.Snapshot().OwnedCopy(t)
	if !reader.HasCopy() {
		return kv.ErrNoTable
	}
	return reader.Scan(ctx, q, visit)
}

// Write waits only briefly for a core, because the repair delivers the write as soon as there is one.
func (s ownedStore) Write(ctx context.Context, t owned.Table, w owned.Write) (kv.Written, error) {
	waiting, cancel := context.WithTimeout(ctx, ownerCoreWait)
	defer cancel()
	if _, err := s.replica.follower.AwaitCore(waiting); err != nil {
		return kv.Written{}, undelivered(errNoCore)
	}
	// An eventual table ignores the other options, such as a client's idempotency key.
	ctx = kv.WithCallOptions(follower.WithForwarding(ctx), kv.CallOptions{OmitPrevious: kv.CallOptionsOf(ctx).OmitPrevious})
	opts := []kv.WriteOption{kv.WithAck(w.Options.Ack), func(o *kv.WriteOptions) { o.Internal.Claim = &s.claim }}
	written, err := s.replica.writeWith(ctx, t.Name, opts, func(c *rest.Client, o []rest.WriteOption) (kv.Written, error) {
		if w.IsDelete {
			return c.Delete(ctx, t.Name, w.Keys(), o...)
		}
		return c.Put(ctx, t.Name, w.Rows, o...)
	})
	if errors.Is(err, access.ErrForbidden) {
		return written, fmt.Errorf("a replica writes its rows with its own login, which needs the right: %w", err)
	}
	unanswered := []error{rest.ErrUnreachable, rest.ErrPeerFailed, rest.ErrBadAnswer, kv.ErrNotReady, kv.ErrClosed, context.DeadlineExceeded, context.Canceled}
	if slices.ContainsFunc(unanswered, func(target error) bool { return errors.Is(err, target) }) {
		err = undelivered(err)
	}
	return written, err
}

// undelivered is the error of a write that no core has accepted or refused.
func undelivered(cause error) error {
	return reword.As(fmt.Sprintf("not acknowledged: the replica keeps the write, and delivers it once it reaches a node (%v)", cause), kv.ErrNotAcknowledged)
}
