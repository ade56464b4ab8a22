package device

// A request that the device cannot queue goes to its core. It must not overtake the pending writes of
// its keys, and must not carry a context that only the device understands.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const (
	// coreTimeout is how long a request waits for the device to connect. It is short, because being
	// offline is normal.
	coreTimeout = 500 * time.Millisecond
	// deliveryTimeout is how long it waits for pending writes.
	deliveryTimeout = 30 * time.Second
)

// AwaitCore returns the core to which a request about a table, or about none, can be forwarded. Offline
// it fails quickly with a kv.ErrNotReady that says what would work.
func (d *Device) AwaitCore(ctx context.Context, table string) (follower.Core, error) {
	if core := d.follower.Snapshot().Core; core != (follower.Core{}) {
		return core, nil
	}
	defer d.follower.AddWaiter()()
	ctx, cancel := context.WithTimeout(ctx, coreTimeout)
	defer cancel()
	core, err := d.follower.AwaitCore(ctx)
	switch s := d.follower.Snapshot(); {
	case err == nil, s.IsClosed():
		return core, err
	case s.Refusal() != nil:
		return core, offlineError{reword.As("the device reaches no node, and this request needs the cluster, so nothing was sent: "+s.Refusal().Error(), kv.ErrNotReady)}
	default:
		return core, offlineError{reword.As("the device is offline, and this request needs the cluster, so nothing was sent: "+adviceFor(s, table), kv.ErrNotReady)}
	}
}

// offlineError marks the error of a request that has found no core.
type offlineError struct{ error }

func (e offlineError) Unwrap() error { return e.error }

// ExplainSave corrects the error of a save that had to be forwarded, if the device has found no core for it.
func (d *Device) ExplainSave(table string, err error) error {
	if _, isOffline := errors.AsType[offlineError](err); !isOffline {
		return err
	}
	switch s := d.follower.Snapshot(); {
	case refusesSaves(s, table):
		return kinds.RefuseSave(table)
	case s.Refusal() != nil:
		return err
	}
	return reword.As("the device is offline, so nothing was sent: it saves without the cluster only an entry that was read here", kv.ErrNotReady)
}

// refusesSaves reports whether a table, as last announced, is of a kind that has no saves.
func refusesSaves(s *follower.Snapshot, table string) bool {
	t, isKnown := s.Table(table)
	hasCopy := !s.Access(table).Equal(feed.Access{})
	return isKnown && (!kinds.IsPlain(t.Options) || hasCopy && !t.Access.AllowsOfflineWrites)
}

func adviceFor(s *follower.Snapshot, table string) string {
	if err := s.CheckCopy(table); err != nil {
		return err.Error()
	}
	switch t, isKnown := s.Table(table); {
	case t.Access.AllowsOfflineWrites:
		return "put, del and edit (modify) work offline, with no condition and no --ack other than local"
	case kinds.Has(t.Options, kinds.Linearizable):
		return "a strong table cannot be written offline, but --read local reads the device's copy"
	case isKnown:
		return "only eventual tables with --merge three-way and without --order home can be written offline"
	}
	return "offline it writes three-way tables and reads its copy, that of a strong table with --read local; 'kvnode cluster status' says why it reaches no node"
}

// AwaitKeys waits until the writes that are pending for some keys of a table have been delivered.
func (d *Device) AwaitKeys(ctx context.Context, table string, keys []string) error {
	s, now := d.follower.Snapshot(), d.follower.Now()
	var pending []queue.Key
	for _, key := range keys {
		if e, _ := s.Shown(table, key, now); e.Pending {
			pending = append(pending, queue.Key{Table: table, Key: key})
		}
	}
	if len(pending) == 0 {
		return nil
	}
	return d.awaitDelivery(ctx, table, func(*step) []queue.Key { return pending })
}

// AwaitTable is AwaitKeys for all keys of a table.
func (d *Device) AwaitTable(ctx context.Context, table string) error {
	if t, _ := d.follower.Snapshot().Table(table); !kinds.IsPlain(t.Options) || d.Summary().Writes == 0 {
		return nil
	}
	return d.awaitDelivery(ctx, table, func(s *step) []queue.Key {
		return slices.DeleteFunc(slices.Collect(s.queue.Keys()), func(key queue.Key) bool { return key.Table != table })
	})
}

func (d *Device) awaitDelivery(ctx context.Context, table string, selectKeys func(*step) []queue.Key) error {
	if _, err := d.AwaitCore(ctx, table); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	err := d.await(ctx, func(s *step) condition {
		left, upTo := selectKeys(s), s.queue.Position()
		if len(left) > 0 {
			d.pushNow(s)
		}
		round := s.queue.Round()
		return func(s *step) (bool, error) {
			// The second test ends the wait for a key that keeps getting new writes.
			for ; len(left) > 0 && !s.queue.Progress(upTo, round, s.now).IsDone; left = left[1:] {
				if p := s.queue.KeyProgress(left[0], round, s.now); !p.IsDone {
					return s.outcome(p)
				}
			}
			return true, nil
		}
	})
	if err != nil {
		return fmt.Errorf("the request must follow the pending writes of its keys, so nothing was sent: %w", err)
	}
	return nil
}

// readCopy returns what the device shows for a key. If that is a delivered write, it first lets the copy
// catch up.
func (d *Device) readCopy(ctx context.Context, table, key string) (kv.Entry, error) {
	if err := d.follower.Snapshot().CheckFollowed(table, key); err != nil {
		return kv.Entry{}, err
	}
	e, _ := d.follower.Snapshot().Shown(table, key, d.follower.Now())
	if !e.Pending {
		return e, nil
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	err := d.follower.Sync(ctx)
	e, _ = d.follower.Snapshot().Shown(table, key, d.follower.Now())
	return e, err
}
