package queue

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/device/push"
	"github.com/kvnode/kvnode/internal/util/reword"
	"github.com/kvnode/kvnode/kv"
)

// Edit is a client's put or delete of one key. The caller has checked its key, its rights, and that the
// table may be written offline.
type Edit struct {
	Table, Key string
	Value      []byte
	IsDelete   bool
	// TTL and Expires are as in push.Write.
	TTL     *time.Duration
	Expires time.Time
	// ReadTime is the cluster's time by which the device hides expired keys from its readers now.
	ReadTime time.Time
	// Context is the client's. If it is empty, the edit replaces whatever is shown.
	Context string
	// IdempotencyKey and IsRetry come from kv.CallOptions.
	IdempotencyKey string
	IsRetry        bool
	// Copy is the key in the device's copy. It is ignored if the key has a write in the queue.
	Copy Copy

	// branch is set for a save of an older entry. It is the write to queue, without its value.
	branch *write
}

// Copy is what the device's copy has for a key.
type Copy struct {
	TableID uint64
	// Exists is false for a key that is absent, deleted or expired. Value is then ignored.
	Exists bool
	Value  []byte
	// Context is the one in the feed. It is empty if the copy lacks the key.
	Context string
}

// Shown is the write of a key that readers see in place of the copy. Its value must not be modified.
type Shown struct {
	Value    []byte
	IsDelete bool
	// TTL has not begun, but from Expires on readers must see the key as absent.
	TTL     *time.Duration
	Expires time.Time
	// Time is the cluster's time of the edit.
	Time time.Time
	// Context is the result of [ContextOf], with an origin.
	Context string
	// Delivery is set if the write is delivered, and is shown only until the copy has it.
	Delivery *push.Delivery
}

// HasExpired reports whether the write is hidden at a time of the cluster.
func (s Shown) HasExpired(at time.Time) bool { return hasExpired(s.Expires, at) }

func hasExpired(expires, at time.Time) bool { return !expires.IsZero() && !expires.After(at) }

// Shown returns the write of a key that readers see, or false if they see the copy.
func (q *Queue) Shown(key Key) (Shown, bool) {
	w := q.last(key)
	if w == nil {
		return Shown{}, false
	}
	shown := Shown{Value: w.Value, IsDelete: w.IsDelete, TTL: w.TTL, Expires: w.Expires, Time: w.EditTime, Context: q.contextOf(w)}
	if w.state == kv.PendingDelivered {
		shown.Delivery = new(w.delivery())
	}
	return shown, true
}

// contextOf returns the context that clients get for a write.
func (q *Queue) contextOf(w *write) string {
	return w.digest().context() + origin{q.config.Issuer, q.tableIDOf(w), w.position}.String()
}

// tableIDOf returns the ID of the table in which a write was made. A held write may have none yet.
func (q *Queue) tableIDOf(w *write) (id uint64) {
	for _, earlier := range q.keys[w.key()] {
		if earlier.position <= w.position {
			id = cmp.Or(earlier.TableID, id)
		}
	}
	return id
}

// Write queues all the edits or none. Errors: kv.ErrNotAcknowledged for a client's retry,
// kv.ErrValueTooLarge, kv.ErrStaleContext, kv.ErrOverloaded.
func (q *Queue) Write(now Time, edits ...Edit) (Changes, error) {
	var growth int64
	for i := range edits {
		if err := q.check(&edits[i], now); err != nil {
			return Changes{}, err
		}
		growth += q.growth(&edits[i])
	}
	if size := q.index.bytes(); growth > 0 && size+growth > q.config.MaxBytes {
		return Changes{}, reword.As(fmt.Sprintf("overloaded: the pending writes have %d of at most %d bytes: "+
			"connect the device to the cluster, or raise --pending-bytes", size, q.config.MaxBytes), kv.ErrOverloaded)
	}
	q.header.time = q.clock.save(now)
	var c Changes
	for i := range edits {
		q.write(&c, &edits[i], now)
	}
	return q.finish(c), nil
}

func (q *Queue) check(e *Edit, now Time) error {
	switch {
	case e.IsRetry || q.retries.has(e.hash(), now):
		// This comes first, since any other refusal would claim that the first attempt had no effect.
		return reword.As("not acknowledged: a device does not repeat a write, since it may have queued the first attempt: "+
			"read the key to find out", kv.ErrNotAcknowledged)
	case len(e.value()) > push.MaxValueBytes:
		return reword.As("value too large: a pending write has at most 1 MiB; write it with --ack all while the device is connected", kv.ErrValueTooLarge)
	case e.Context != "" && !q.isShown(e):
		return reword.As("stale context: the key has changed, or was not read at a device: read it again here", kv.ErrStaleContext)
	}
	return nil
}

// isShown reports whether the client has read what the device shows now.
func (q *Queue) isShown(e *Edit) bool {
	read := WithoutOrigin(e.Context)
	if last := q.last(e.key()); last != nil {
		return read == ContextOf(e.key(), last.Value, !last.isAbsentFor(e))
	}
	return read == e.Copy.Context || read == ContextOf(e.key(), e.Copy.Value, e.Copy.Exists)
}

// growth returns the bytes that an edit adds to the queue.
func (q *Queue) growth(e *Edit) int64 {
	last := q.last(e.key())
	if last.isReplacedBy(e) {
		return int64(len(e.value()) - len(last.Value))
	}
	return successor(last, e).size() + int64(len(e.value()))
}

func (q *Queue) write(c *Changes, e *Edit, now Time) {
	c.Keys = append(c.Keys, e.key())
	request := e.hash()
	q.retries.add(request, now)
	set := func(w *write) {
		w.Value, w.IsDelete, w.TTL, w.EditTime, w.request = bytes.Clone(e.value()), e.IsDelete, nil, q.clock.editTime(now), request
		if e.TTL != nil && !e.IsDelete {
			w.TTL = new(*e.TTL)
		}
		if w.Expires = plain(e.Expires); e.IsDelete {
			w.Expires = time.Time{}
		}
	}
	last := q.last(e.key())
	if last.isReplacedBy(e) {
		q.update(c, last, func() { set(last) })
		return
	}
	w := successor(last, e)
	set(w)
	q.identify(w, now)
	q.header.position++
	w.Base, w.position, w.created = bytes.Clone(w.Base), q.header.position, q.clock.now(now)
	q.insert(c, w)
}

// isReplacedBy reports whether an edit takes the place of its key's last write, which may be nil. An edit
// of an expired write creates the key, so it cannot keep a base that has a value.
func (w *write) isReplacedBy(e *Edit) bool {
	if w == nil || e.branch != nil {
		return false
	}
	return w.state == kv.PendingWaiting && !w.isLoaded && (w.IsNew || !hasExpired(w.Expires, e.ReadTime))
}

// isAbsentFor reports whether the client of an edit sees no value in the write.
func (w *write) isAbsentFor(e *Edit) bool { return w.IsDelete || hasExpired(w.Expires, e.ReadTime) }

// successor returns a waiting write without a value. Unless it is a branch, it is based on the key's last write
// or else on the copy.
func successor(last *write, e *Edit) *write {
	if e.branch != nil {
		return e.branch
	}
	w := &write{Write: push.Write{Table: e.Table, Key: e.Key}, state: kv.PendingWaiting}
	switch {
	case last == nil:
		w.TableID, w.Base, w.IsNew, w.Context = e.Copy.TableID, e.Copy.Value, !e.Copy.Exists, e.Copy.Context
	case last.state == kv.PendingDelivered:
		w.TableID, w.Base, w.IsNew, w.Context = last.TableID, last.Value, last.isAbsentFor(e), last.Context
	default:
		w.Base, w.IsNew, w.isHeld = last.Value, last.isAbsentFor(e), true
	}
	if w.IsNew {
		w.Base = nil
	}
	return w
}

func (e *Edit) key() Key { return Key{e.Table, e.Key} }

func (e *Edit) value() []byte {
	if e.IsDelete {
		return nil
	}
	return e.Value
}
