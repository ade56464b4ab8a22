package device

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Device = (*Device)(nil)

// BlockedError is a kv.ErrBlocked that names the write. Not every client may see that.
type BlockedError struct{ Write kv.PendingWrite }

func (e *BlockedError) Error() string {
	w := e.Write
	return fmt.Sprintf("the pending write of the key %.128q of the table %s is blocked as %s (%s): see 'kvnode pending ls'", w.Key, w.Table, w.Reason, w.Message)
}

// Unwrap returns kv.ErrBlocked.
func (*BlockedError) Unwrap() error { return kv.ErrBlocked }

// Pending implements kv.Device.
func (d *Device) Pending(ctx context.Context) (writes []kv.PendingWrite, err error) {
	err = d.do(ctx, func(s *step) error {
		writes = append(s.listLost(), s.queue.List(s.now)...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if refusal := d.follower.Snapshot().Refusal(); refusal != nil {
		for i := range writes {
			if writes[i].State != kv.PendingBlocked {
				writes[i].Message = refusal.Error()
			}
		}
	}
	return writes, nil
}

// errHiddenWrites keeps an operator from taking a device for drained, and wiping it.
var errHiddenWrites = reword.As("the writes of the device's present login are delivered, but it has hidden writes of another login, "+
	"which the cluster lacks: give it that login again, or see 'kvnode pending release --help'", kv.ErrBlocked)

// AwaitPending implements kv.Device. If ctx is done first it returns kv.ErrNotReady.
func (d *Device) AwaitPending(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	since, refused := d.follower.Now(), make(chan error, 1)
	go func() {
		defer cancel()
		refused <- d.follower.AwaitRefusal(ctx, since)
	}()
	err := d.awaitCurrent(ctx)
	cancel()
	if refusal := <-refused; err != nil && refusal != nil {
		return reword.As("the device cannot use the cluster: "+refusal.Error(), kv.ErrBlocked)
	}
	if err == nil && len(d.Hidden()) > 0 {
		return errHiddenWrites
	}
	return err
}

func (d *Device) awaitCurrent(ctx context.Context) error {
	defer d.follower.AddWaiter()()
	err := d.await(ctx, func(s *step) condition {
		d.pushNow(s)
		upTo, round := s.queue.Position(), s.queue.Round()
		return func(s *step) (bool, error) { return s.outcome(s.queue.Progress(upTo, round, s.now)) }
	})
	if err == nil {
		err = d.await(ctx, untilConfirmed)
	}
	if err == nil {
		err = d.follower.Sync(ctx)
	}
	if err == nil {
		err = d.awaitModules(ctx)
	}
	if err != nil {
		return err
	}
	return d.awaitLostCheck(ctx)
}

// pushNow makes the pusher send everything now, including the writes that were refused.
func (d *Device) pushNow(s *step) {
	s.queue.MakeAllDue()
	d.endsBackoff.raise()
}

// outcome is the result of a condition that waits for writes to be delivered.
func (s *step) outcome(p queue.Progress) (isOver bool, _ error) {
	switch {
	case p.IsDone:
		return true, nil
	case p.Blocked != nil:
		return true, &BlockedError{*p.Blocked}
	case s.snapshot.Core == (follower.Core{}):
		return false, errUndeliveredOffline
	}
	return false, errUndelivered
}

// The errors of a wait that has timed out.
var (
	errUndeliveredOffline = reword.As("the pending writes are not delivered, because the device reaches no node: 'kvnode cluster status' says why", kv.ErrNotReady)
	errUndelivered        = reword.As("the pending writes are not delivered yet: see 'kvnode pending ls'", kv.ErrNotReady)
	errUnconfirmed        = reword.As("the pending writes are delivered, but the device's copy does not have them yet: wait again", kv.ErrNotReady)
)

// untilConfirmed waits until readers see none of the writes that are delivered by now in place of the copy.
func untilConfirmed(s *step) condition {
	left := slices.Collect(s.queue.Deliveries())
	return func(s *step) (bool, error) {
		for ; len(left) > 0; left = left[1:] {
			if s.shows(left[0]) {
				return false, errUnconfirmed
			}
		}
		return true, nil
	}
}

func (s *step) shows(d push.Delivery) bool {
	shown, _ := s.queue.Shown(queue.Key{Table: d.Table, Key: d.Key})
	return shown.Delivery != nil && *shown.Delivery == d
}

// DiscardPending implements kv.Device.
func (d *Device) DiscardPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	return d.change(ctx, which, func(s *step) (int, queue.Changes) { return s.queue.Discard(which) })
}

// RetryPending implements kv.Device.
func (d *Device) RetryPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	return d.change(ctx, which, func(s *step) (int, queue.Changes) { return s.queue.Retry(s.now, which) })
}

func (d *Device) change(ctx context.Context, which kv.PendingKeys, apply func(*step) (int, queue.Changes)) (int, error) {
	if err := checkSelection(which); err != nil {
		return 0, err
	}
	var count int
	err := d.do(ctx, func(s *step) error {
		n, changes := apply(s)
		s.add(changes)
		count = n
		return nil
	})
	if err != nil {
		return 0, err
	}
	d.endsBackoff.raise()
	d.follower.RequestSync() // for the report
	return count, nil
}

func checkSelection(which kv.PendingKeys) error {
	switch {
	case which.All == (cmp.Or(which.Table, which.Key) != ""):
		return fmt.Errorf("%w: select either a table and a key, or all pending writes", kv.ErrBadKey)
	case which.All:
		return nil
	case !tablerules.IsName(which.Table):
		return fmt.Errorf("table %.128q: %w", which.Table, kv.ErrBadTableName)
	}
	return tablerules.CheckKey(which.Key)
}
