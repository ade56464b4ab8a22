package queue

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Edit is a client's put or delete of one key. The caller has checked its key, its rights, and that the
// table may be written offline.
type Edit struct {
	Table, Key string
	Value      []byte
	IsDelete   bool
	// MovedTo makes a delete the second half of a move; see moves.go.
	MovedTo string
	// TTL and Expires are as in push.Write.
	TTL     *time.Duration
	Expires time.Time
	// KeepsExpiry is set if the client has asked to keep the key's expiry, which TTL and Expires then describe.
	KeepsExpiry bool
	// HasDefaultTTL is set if the table has a time to live.
	HasDefaultTTL bool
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
	// continuesSave is set for a save from the value of the last write, while readers see a merge in its place.
	continuesSave bool
	// merge is what readers are to see in place of the value.
	merge merge
	// sharesTime caches the result of canShareTimeWith.
	sharesTime *bool
}

// Copy is what the device's copy has for a key.
type Copy struct {
	TableID uint64
	// Exists is false for a key that is absent, deleted or expired. Value is then ignored.
	Exists bool
	Value  []byte
	// Expires is zero for a key that does not expire.
	Expires time.Time
	// IsUnresolved is set if an edit ends a conflict, even if it puts the value that is shown.
	IsUnresolved bool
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
	// Earlier is the key's delivered write, if that is another one.
	Earlier *Shown
}

// HasExpired reports whether the write is hidden at a time of the cluster.
func (s Shown) HasExpired(at time.Time) bool { return hasExpired(s.Expires, at) }

// Shown returns the write of a key that readers see, or false if they see the copy.
func (q *Queue) Shown(key Key) (Shown, bool) {
	w := q.shown(key)
	if w == nil {
		return Shown{}, false
	}
	shown := q.show(w)
	if first := q.keys[key][0]; first != w && first.state == kv.PendingDelivered {
		shown.Earlier = new(q.show(first))
	}
	return shown, true
}

func (q *Queue) show(w *write) Shown {
	shown := Shown{Value: w.shownValue(), IsDelete: w.IsDelete, TTL: w.TTL, Expires: w.Expires, Time: w.EditTime, Context: q.contextOf(w)}
	if w.state == kv.PendingDelivered {
		shown.Delivery = new(q.deliveryWithNeeds(w))
	}
	return shown
}

// contextOf returns the context that clients get for a write.
func (q *Queue) contextOf(w *write) string {
	read := ContextOf(w.key(), w.shownValue(), !w.IsDelete) + mergeSuffix(w.merge.from)
	return read + origin{q.config.Issuer, q.tableIDOf(w), w.position, q.creationOf(w)}.String()
}

// UnchangedContext returns the context for a put that has left no write, so that its client can save from it.
// shownBefore is the context that readers got before the put.
func (q *Queue) UnchangedContext(key Key, value []byte, tableID uint64, shownBefore string) string {
	return ContextOf(key, value, true) + origin{issuer: q.config.Issuer, tableID: tableID, created: creationOfEntry(shownBefore)}.String()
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

// Write takes all the edits or none. One that changes nothing is not queued. Errors: kv.ErrNotAcknowledged for
// a client's retry, kv.ErrValueTooLarge, kv.ErrStaleContext, kv.ErrOverloaded.
func (q *Queue) Write(now Time, edits ...Edit) (Changes, error) {
	c, _, err := q.writeAll(now, slices.Clone(edits))
	return c, err
}

// placement says what has become of an edit. It is zero unless the edit has undone or corrected a write.
type placement struct{ undone, corrected *write }

// writeAll also returns the placement of the last edit.
func (q *Queue) writeAll(now Time, edits []Edit) (_ Changes, placed placement, _ error) {
	for i := range edits {
		if err := q.check(&edits[i], now); err != nil {
			return Changes{}, placement{}, err
		}
	}
	if !q.hasRoom(edits, now) {
		return Changes{}, placement{}, reword.As(fmt.Sprintf("overloaded: the pending writes have %d of at most %d bytes: "+
			"connect the device to the cluster, or raise --pending-bytes", q.index.bytes(), q.config.MaxBytes), kv.ErrOverloaded)
	}
	q.header.time = q.clock.save(now)
	var c Changes
	for i := range edits {
		placed = q.write(&c, &edits[i], now)
	}
	q.shrink(&c)
	return q.finish(c), placed, nil
}

func (q *Queue) check(e *Edit, now Time) error {
	switch {
	case e.IsRetry || q.retries.has(e.hash(), now):
		// This comes first, since any other refusal would claim that the first attempt had no effect.
		return reword.As("not acknowledged: a device does not repeat a write, since it may have queued the first attempt: "+
			"read the key to find out", kv.ErrNotAcknowledged)
	case len(e.value()) > push.MaxValueAfter(len(q.replacedBy(e))):
		return reword.As("value too large: a pending write has at most 1 MiB; write it with --ack all while the device is connected", kv.ErrValueTooLarge)
	case e.Context != "" && !q.isShown(e):
		return reword.As("stale context: the key has changed, or was not read at a device: read it again here", kv.ErrStaleContext)
	}
	return nil
}

// replacedBy returns the value that an edit changes.
func (q *Queue) replacedBy(e *Edit) []byte {
	if e.branch != nil {
		return e.branch.Base
	}
	if last := q.shown(e.key()); last != nil {
		return last.shownValue()
	}
	return e.Copy.Value
}

// isShown reports whether the client has read what the device shows now.
func (q *Queue) isShown(e *Edit) bool {
	read := WithoutOrigin(e.Context)
	if last := q.shown(e.key()); last != nil {
		return read == ContextOf(e.key(), last.shownValue(), !last.isAbsentFor(e))
	}
	return read == e.Copy.Context || read == ContextOf(e.key(), e.Copy.Value, e.Copy.Exists)
}

func (q *Queue) write(c *Changes, e *Edit, now Time) placement {
	q.retries.add(e.hash(), now)
	q.markUnmerged(e.key())
	switch last := q.shown(e.key()); q.effectOf(e, now) {
	case changesNothing:
	case undoesWrite:
		q.remove(c, last)
		return placement{undone: last}
	case replacesValue:
		later := q.newWrite(last, e, now)
		q.update(c, last, func() { last.absorb(later) })
		c.Keys = append(c.Keys, e.key())
	case addsWrite:
		w := q.newWrite(last, e, now)
		q.identify(w, now)
		if w.hasMerge() && last == nil {
			q.header.position++
			q.logCopy(c, e.key(), e.Copy, q.header.position)
		}
		q.header.position++
		w.Base, w.position = bytes.Clone(w.Base), q.header.position
		q.insert(c, w)
		c.Keys = append(c.Keys, e.key())
		return q.combineRefused(c, e.key())
	}
	return placement{}
}

// newWrite returns the write of an edit, without an identity or a position.
func (q *Queue) newWrite(last *write, e *Edit, now Time) *write {
	w, seen := q.successor(last, e), seenBy(e, last)
	w.Value, w.IsDelete, w.request = bytes.Clone(e.value()), e.IsDelete, e.hash()
	w.merge = e.merge
	w.movedTo = e.MovedTo
	w.EditTime, w.created = q.clock.editTime(now), q.clock.now(now)
	w.startedAt, w.editedAt = now.Elapsed, editReading{now, q.clock.numReports}
	w.KeepsExpiry, w.expiryBefore, w.endsConflict = e.keepsExpiry(seen), seen.expiry, seen.isUnresolved
	if !e.IsDelete {
		w.Expires = plain(e.Expires)
	}
	if e.TTL != nil && !e.IsDelete {
		w.TTL = new(*e.TTL)
	}
	return w
}

// entry is what the client of an edit sees of its key.
type entry struct {
	exists, isUnresolved bool
	value                []byte
	expiry               expiry
}

// seenBy returns the entry of the write that is shown, or that of the copy if last is nil.
func seenBy(e *Edit, last *write) entry {
	if last == nil {
		return entry{exists: e.Copy.Exists, isUnresolved: e.Copy.IsUnresolved, value: e.Copy.Value, expiry: expiry{at: e.Copy.Expires}}
	}
	value := last.Value
	if e.editsMerge(last) {
		value = last.merge.value
	}
	return entry{exists: !last.isAbsentFor(e), value: value, expiry: expiryOf(last.TTL, last.Expires, e.HasDefaultTTL)}
}

// isAbsentFor reports whether the client of an edit sees no value in the write.
func (w *write) isAbsentFor(e *Edit) bool { return w.IsDelete || hasExpired(w.Expires, e.ReadTime) }

// successor returns a waiting write without a value. Unless it is a branch, it is based on the write that is
// shown, or else on the copy.
func (q *Queue) successor(last *write, e *Edit) *write {
	if e.branch != nil {
		return e.branch
	}
	w := &write{Table: e.Table, Key: e.Key, state: kv.PendingWaiting}
	switch {
	case last == nil:
		w.TableID, w.Base, w.IsNew, w.Context = e.Copy.TableID, e.Copy.Value, !e.Copy.Exists, e.Copy.Context
	case last.state == kv.PendingDelivered:
		w.TableID, w.Base, w.IsNew, w.Context = last.TableID, last.Value, last.isAbsentFor(e), last.Context
	default:
		w.Base, w.IsNew, w.isHeld = last.Value, last.isAbsentFor(e), true
		if last != q.last(e.key()) { // a refused value is shown in place of another form's save
			w.link, w.parent, w.TableID = branches, last.position, q.tableIDOf(last)
		}
	}
	if w.IsNew {
		w.Base = nil
	}
	if e.editsMerge(last) {
		w.followMerge(last)
	}
	switch {
	case last == nil || !last.isRebased():
	case w.isHeld:
		w.followRebased(last.position)
	default:
		w.followRebased(0)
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
