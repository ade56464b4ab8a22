package device

// No save may be acceptable both here and at a core, or its repetition would count twice. So the entry alone
// decides where a save goes. That of a core's entry is forwarded. That of a device's entry is queued, even if
// it asks for an acknowledgement level: the device then answers once the write is delivered.

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

var errLargeSave = reword.As("value too large: a pending write has at most 1 MiB: read the key at a node, and save that entry", kv.ErrValueTooLarge)

// save is Put for a save.
func (d *Device) save(ctx context.Context, b batch) (kv.Written, error) {
	b.call = kv.CallOptionsOf(ctx)
	if err := cmp.Or(b.validate(), b.validateSave()); err != nil {
		return kv.Written{}, err
	}
	_, unavailable := d.follower.Read(ctx, b.table) // it waits for the first copy
	if errors.Is(unavailable, kv.ErrStale) {
		unavailable = nil
	}
	var written kv.Written
	err := d.do(ctx, func(s *step) (err error) {
		written, err = s.save(b, b.options.Internal.Save == caller.FirstSave, cmp.Or(unavailable, d.cfg.Queue.CheckRoom()))
		return err
	})
	if err != nil {
		return kv.Written{}, err
	}
	d.hasWork.raise()
	if !needsCluster(b.options.Ack) {
		return written, nil
	}
	if err := d.AwaitKeys(ctx, b.table, []string{b.items[0].Key}); err != nil {
		return kv.Written{}, undeliveredSave(err)
	}
	written.Pending = false
	return written, nil
}

// undeliveredSave leaves out a cause that names a key or says that nothing was sent.
func undeliveredSave(cause error) error {
	const text = "not acknowledged: the device has stored the save, but has not delivered it yet: see 'kvnode pending ls'"
	if errors.Is(cause, context.Canceled) {
		return reword.As(text, kv.ErrNotAcknowledged, context.Canceled)
	}
	return reword.As(text, kv.ErrNotAcknowledged)
}

func (b batch) validateSave() error {
	o := b.options
	isOneIdempotentPut := len(b.items) == 1 && b.call.IdempotencyKey != ""
	hasCondition := o.Unchanged || o.Exists != nil
	switch {
	case !isOneIdempotentPut, hasCondition:
		return fmt.Errorf("%w: a save has one key and an idempotency key, and no condition", kv.ErrBadContext)
	case len(b.items[0].Value) > push.MaxValueAfter(kv.MaxValueBytes): // the queue knows what it replaces
		return errLargeSave
	case o.Base != nil && len(*o.Base) > kv.MaxValueBytes:
		return fmt.Errorf("%w: the base has %d bytes", kv.ErrValueTooLarge, len(*o.Base))
	}
	return nil
}

// save queues a save. obstacle, if not nil, is why the device takes no writes now. Like any other refusal, it
// does not apply to the repetition of a save that already counts.
func (s *step) save(b batch, isFirst bool, obstacle error) (kv.Written, error) {
	item := b.items[0]
	key := queue.Key{Table: b.table, Key: item.Key}
	request := queue.Save{
		Table: b.table, Key: item.Key, Value: item.Value, Context: b.options.Context, IdempotencyKey: b.call.IdempotencyKey,
		Base: b.options.Base, IsFirst: isFirst, RetryAge: b.call.Retry,
	}
	written := kv.Written{Previous: []kv.Entry{{Key: item.Key}}, Pending: true}
	if earlier, err := s.queue.FindSave(s.now, &request); earlier != "" || err != nil {
		written.Contexts = []string{earlier}
		return written, err
	}
	t, _ := s.snapshot.Table(b.table)
	shown, err := s.writable(t, key)
	if err := cmp.Or(obstacle, checkSave(t, b.options.Ack), err); err != nil {
		return written, err
	}
	if err := s.checkValue(t, b, item, shown); err != nil {
		return written, b.askForBase(err, shown)
	}
	if !b.call.OmitPrevious {
		written.Previous[0] = shown
	}
	request.Copy, request.AcceptsOldWrites = copyOf(t, shown, ""), t.Options.AcceptOldWrites
	s.setExpiryOfSave(&request.Edit, t, item, b.options, shown)
	request.Merge = s.handlerOf(key).Value
	saved, changes, err := s.queue.Save(s.now, request)
	if errors.Is(err, kv.ErrValueTooLarge) {
		err = errLargeSave
	}
	s.addEdits(changes)
	written.Contexts = []string{saved}
	_, written.Pending = s.queue.Shown(key)
	return written, err
}

// askForBase makes the client of a late save send its base, which may have the same violation of the schema.
func (b batch) askForBase(invalid error, shown kv.Entry) error {
	isLateEdit := b.options.Context != shown.Context && b.options.Context != caller.AbsentContext
	if isLateEdit && b.options.Base == nil && schema.IsViolation(invalid) {
		return fmt.Errorf("key %.64q: %w", b.items[0].Key, kv.ErrStaleContext)
	}
	return invalid
}

// checkSave refuses a save that a table of the copy cannot take at the level that was asked for.
func checkSave(t feed.Table, asked kv.AckLevel) error {
	level := t.Options.Ack
	if !needsCluster(level) {
		// For a push, a core raises the level local to all, because the device forgets the write afterwards.
		level = kv.AckAll
	}
	switch {
	case t.Name == "": // writable reports that
		return nil
	case !t.Access.AllowsOfflineWrites:
		return kinds.RefuseSave(t.Name)
	case needsCluster(asked) && asked != level:
		return fmt.Errorf("%w: a device delivers the saves of table %s at the level %s: ask for that level or for none", kv.ErrUnsupported, t.Name, level)
	}
	return nil
}

// needsCluster reports whether a level asks for more than the device's own disk.
func needsCluster(level kv.AckLevel) bool { return level != "" && level != kv.AckLocal }
