package device

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

var errTableChanged = reword.As("device not ready: the table has just been replaced or altered: try again", kv.ErrNotReady)

// Queues reports whether a put or delete with these options becomes a pending write. Otherwise it must
// be forwarded. It waits for the table's first copy, as a read does, except for a save.
func (d *Device) Queues(ctx context.Context, table string, o kv.WriteOptions) (bool, error) {
	if o.Internal.IsSave() {
		return push.IsDeviceContext(o.Context), nil
	}
	hasCondition := o.Unchanged || o.Exists != nil
	if hasCondition || needsCluster(o.Ack) {
		return false, nil
	}
	if t, _, err := d.follower.Describe(ctx, table); err != nil || !t.Access.AllowsOfflineWrites {
		return false, err
	}
	if _, err := d.follower.Read(ctx, table); err != nil && !errors.Is(err, kv.ErrStale) {
		return false, err
	}
	return true, nil
}

// Put queues a write of each key, or of none, and returns once they are on disk. It queues nothing for a key
// whose value and expiry time stay as the device shows them.
func (d *Device) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	for _, item := range kvs {
		if len(item.Siblings) > 0 {
			return kv.Written{}, fmt.Errorf("%w: key %.64q has siblings, which a device cannot queue: write it with --ack all", kv.ErrUnsupported, item.Key)
		}
		if err := tablerules.CheckOneValue(item); err != nil {
			return kv.Written{}, err
		}
	}
	if o.Internal.IsSave() {
		return d.save(ctx, batch{table: table, items: kvs, options: o})
	}
	return d.write(ctx, batch{table: table, items: kvs, options: o})
}

// Delete is like Put. It queues nothing for a key that the device shows as absent.
func (d *Device) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	items := make([]kv.KV, len(keys))
	for i, key := range keys {
		items[i].Key = key
	}
	return d.write(ctx, batch{table: table, items: items, isDelete: true, options: o})
}

// AddContext gives an absent entry of the copy a context, if its table can be written offline. A
// client can then create the key like any other edit, whereas kv.IfAbsent needs the cluster.
func (d *Device) AddContext(table string, e *kv.Entry) {
	if e.Context != "" {
		return
	}
	if t, _ := d.follower.Snapshot().Table(table); t.Access.AllowsOfflineWrites {
		e.Context = d.issuer().AbsentContext(queue.Key{Table: table, Key: e.Key}, t.ID)
	}
}

// batch is one call of Put or Delete.
type batch struct {
	table    string
	items    []kv.KV
	isDelete bool
	options  kv.WriteOptions
	call     kv.CallOptions
}

func (d *Device) write(ctx context.Context, b batch) (kv.Written, error) {
	if err := b.validate(); err != nil {
		return kv.Written{}, err
	}
	b.call = kv.CallOptionsOf(ctx)
	var written kv.Written
	err := d.do(ctx, func(s *step) (err error) {
		if err = d.cfg.Queue.CheckRoom(); err == nil {
			written, err = s.write(b)
		}
		return err
	})
	switch {
	case errors.Is(err, kv.ErrStaleContext):
		// It is a conflict too, so that kv.Modify keeps trying at a key that many clients edit.
		return kv.Written{}, reword.As(err.Error(), err, kv.ErrConflict)
	case err != nil:
		return kv.Written{}, err
	}
	d.hasWork.raise()
	return written, nil
}

// validate refuses what a core would refuse for its form.
func (b batch) validate() error {
	switch n := len(b.items); {
	case n == 0:
		return fmt.Errorf("%w: nothing to write", kv.ErrBadKey)
	case n > kv.MaxBatch:
		return &backend.BatchTooLargeError{Size: n, Limit: kv.MaxBatch, Unit: "keys"}
	case n > 1 && b.options.Context != "":
		return fmt.Errorf("%w: a context applies to only one key", kv.ErrBadContext)
	}
	size, seen := 0, make(map[string]bool, len(b.items))
	for _, item := range b.items {
		if err := tablerules.CheckKey(item.Key); err != nil {
			return err
		}
		if seen[item.Key] {
			return fmt.Errorf("%w: key %.64q is given twice", kv.ErrBadKey, item.Key)
		}
		seen[item.Key], size = true, size+len(item.Key)+len(item.Value)
	}
	if size > kv.MaxBatchBytes && len(b.items) > 1 {
		return &backend.BatchTooLargeError{Size: size, Limit: kv.MaxBatchBytes, Unit: "bytes"}
	}
	return tablerules.CheckTTL(b.options.TTL)
}

func (s *step) write(b batch) (kv.Written, error) {
	t, _ := s.snapshot.Table(b.table)
	written := kv.Written{Contexts: make([]string, len(b.items)), Previous: make([]kv.Entry, len(b.items))}
	edits := make([]queue.Edit, 0, len(b.items))
	before := make([]string, len(b.items))
	var invalid error // this does not concern the repetition of a request that is queued
	for i, item := range b.items {
		key := queue.Key{Table: b.table, Key: item.Key}
		shown, err := s.writable(t, key)
		if err != nil {
			return kv.Written{}, err
		}
		written.Contexts[i], written.Previous[i].Key = queue.ContextOf(key, item.Value, !b.isDelete), item.Key
		before[i] = shown.Context
		if !b.call.OmitPrevious {
			written.Previous[i] = shown
		}
		if b.deletesNothing(shown, written.Contexts[i]) {
			continue // it could only replace versions that the device has not seen
		}
		e := queue.Edit{
			Table: b.table, Key: item.Key, Value: item.Value, IsDelete: b.isDelete, Context: contextForQueue(b.options.Context),
			IdempotencyKey: b.call.IdempotencyKey, IsRetry: b.call.Retry > 0, Copy: copyOf(t, shown, b.options.Context),
		}
		s.setExpiry(&e, t, item, b.options)
		edits, invalid = append(edits, e), cmp.Or(invalid, s.checkValue(t, b, item, shown))
	}
	if s.queue.HasQueued(s.now, edits) {
		for i := range written.Previous {
			written.Previous[i] = kv.Entry{Key: b.items[i].Key} // the device shows the first attempt by now
		}
		written.Pending = true
		return s.withShown(b, before, written), nil
	}
	if invalid != nil {
		return kv.Written{}, invalid
	}
	changes, err := s.queue.Write(s.now, edits...)
	s.addEdits(changes)
	return s.withShown(b, before, written), err
}

// deletesNothing reports whether a delete is of a key that both the device and its client see as absent. absent is
// the context of that. A retry does not count, because its first attempt may be why the key is absent.
func (b batch) deletesNothing(shown kv.Entry, absent string) bool {
	if !b.isDelete || shown.Exists() {
		return false
	}
	hasReadNoValue := cmp.Or(queue.WithoutOrigin(b.options.Context), absent) == absent
	return hasReadNoValue && b.call.Retry <= 0
}

// withShown completes the result of a write. It says whether a key is pending, and has the contexts that readers
// get for the same values. before has those that they got earlier.
func (s *step) withShown(b batch, before []string, written kv.Written) kv.Written {
	for i, item := range b.items {
		key := queue.Key{Table: b.table, Key: item.Key}
		w, isQueued := s.queue.Shown(key)
		written.Pending = written.Pending || isQueued
		switch {
		case isQueued && queue.WithoutOrigin(w.Context) == written.Contexts[i]:
			written.Contexts[i] = w.Context
		case !isQueued && !b.isDelete: // the put has changed nothing, or has undone the key's only write
			t, _ := s.snapshot.Table(b.table)
			written.Contexts[i] = s.queue.UnchangedContext(key, item.Value, t.ID, before[i])
		}
	}
	return written
}

// writable returns what the device shows for a key, including the earlier writes of this step. It fails
// unless the device may write the key, as far as it knows.
func (s *step) writable(t feed.Table, key queue.Key) (kv.Entry, error) {
	if err := s.snapshot.CheckFollowed(key.Table, key.Key); err != nil {
		return kv.Entry{}, err
	}
	e, hasCopy := s.snapshot.Shown(key.Table, key.Key, s.copyTime)
	w, isQueued := s.queue.Shown(key)
	switch {
	case !hasCopy || !t.Access.AllowsOfflineWrites:
		return e, errTableChanged
	case !t.Access.Write.Has(key.Key):
		return e, fmt.Errorf("%w: the device's own user may not write the key %.128q of the table %s: grant it that right", access.ErrForbidden, key.Key, key.Table)
	case isQueued && w.HasExpired(s.clusterTime()):
		return kv.Entry{Key: key.Key, Deleted: true, Pending: true}, nil
	case isQueued:
		return entryOf(key.Key, w), nil
	case e.Pending: // the snapshot still hides the copy's entry
		return e, reword.As("device not ready: the key's pending writes have just been discarded: try again", kv.ErrNotReady)
	}
	return e, nil
}

// copied returns what the copy has for a key, even if a pending write hides that.
func (s *step) copied(key queue.Key) queue.Copy {
	e, hasCopy := s.snapshot.Copied(key.Table, key.Key, s.copyTime)
	if !hasCopy {
		return queue.Copy{}
	}
	t, _ := s.snapshot.Table(key.Table)
	return copyOf(t, e, "")
}

// copyOf returns the base of an edit. As at a core, a client that has read only the newest sibling of
// an unresolved key replaces only that.
func copyOf(t feed.Table, e kv.Entry, read string) queue.Copy {
	base := queue.Copy{TableID: t.ID, Exists: e.Exists(), Value: e.Value, Expires: e.Expires, IsUnresolved: tablerules.IsUnresolved(e), Context: withoutSuffix(e.Context)}
	hasReadOneSibling := base.IsUnresolved && read != "" && queue.WithoutOrigin(read) != queue.WithoutOrigin(e.Context)
	if hasReadOneSibling {
		base.Context, base.IsUnresolved = partial.Narrow(base.Context), false
	}
	return base
}
