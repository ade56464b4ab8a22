// Package queue holds the pending writes of a device. It is a state machine without goroutines, clock
// or I/O: the caller supplies the time, stores the returned [Changes], and sends the pushes.
//
// A write is in one of four states:
//
//   - waiting: it has never been sent. For a minute, another put of the key may replace its value (combine.go).
//   - sent: a core may have applied it. It no longer changes, and is repeated until it is answered.
//   - blocked: it was refused for a reason that needs a person. It is repeated at least once a minute,
//     unless it has diverged or its key was erased. If its value was refused, an edit may correct it (corrections.go).
//   - delivered: a core has answered with its dot. It is shown until the device's copy has it. If no majority of the
//     nodes has it, the queue also keeps it until one does (kept.go), and shows it again whenever the copy may lose it (retained.go).
//
// A key has at most one delivered write, then at most one that is sent or blocked, and then waiting ones.
// Readers see the last, unless a value needs a correction. A blocked write is merged with the copy (blocked_merges.go).
//
// A write that follows an undelivered one is held until that is answered. Its base
// is the earlier value, and its context is the dot in the answer, so that it replaces nothing else. A save of
// an older entry is held too, but has that entry as its base (save.go). Readers see its merge (merges.go).
//
// A device ID and a number identify a write to the cores, which keep a receipt for it. Each write of a
// push also carries a watermark, the lowest number that is undelivered or kept in its table under its ID. The watermark
// lets the cores drop the receipts below it. It goes by the table's name, because a table may accept the
// writes that were made in its predecessor.
//
// # What the caller must do
//
// Call one method at a time, and have one push in flight. Store all Changes in the order in which they
// were returned, each of them atomically. Acknowledge a write, show it to readers, or send a push only
// once all Changes up to that call are synced to disk. A push depends on earlier Changes even if it has
// none itself, because its watermarks promise that the writes below them will never be sent again.
//
// The cost of a call is logarithmic in the length of the queue, and linear in the writes of its key. Only a
// listing, a correction of the time, a write to a full queue and an answer that frees space may look at all writes.
// Choosing a push also skips the deletes that moves hold back (moves.go).
//
// # Combining
//
// If an existing value is edited several times within a minute, a device combines the unsent edits into one write. It
// combines two edits of JSON only if the second changes every field that the first has changed, apart from members
// that both add. If edits cancel out, it sends nothing. A full queue also combines edits of different fields, and
// outside a browser a key's oldest unsent writes.
package queue

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// DefaultMaxBytes is the default of Config.MaxBytes.
const DefaultMaxBytes = 256 << 20

// Config configures a queue.
type Config struct {
	// MaxBytes is the size beyond which writes are combined, or else refused. Zero means DefaultMaxBytes.
	// The kept writes may take another quarter of it, and so may the retained ones.
	MaxBytes int64
	// StallAfter is how long many attempts in a row may fail before a write is blocked as stalled.
	// Zero means never.
	StallAfter time.Duration
	// NewID returns a random device ID, which is not zero. Nil means that it comes from crypto/rand.
	NewID func() push.DeviceID
	// Issuer is put into the contexts of pending writes. It must be the same at each start.
	Issuer Issuer
	// MaxSaves is the number of recent saves whose repetitions are recognized. Zero means DefaultMaxSaves.
	MaxSaves int
}

// Key names a key of a table.
type Key struct{ Table, Key string }

// Changes are the effects of a call.
type Changes struct {
	// Records must be stored atomically, in this order.
	Records []Record
	// Keys are those for which [Queue.Shown] has changed, possibly with repetitions. A confirmation of
	// Shown.Earlier does not count.
	Keys []Key
	// Blocked has the writes that have just become blocked, or are now blocked for another reason.
	Blocked []kv.PendingWrite
}

// Queue holds the pending writes of a device. It is not safe for concurrent use.
type Queue struct {
	config Config
	header header
	// keys has the writes of each key, oldest first.
	keys     map[Key][]*write
	index    index
	kept     keptWrites
	retained retainedWrites
	clock    clusterClock
	retries  retryLog
	saves    saveLog
	versions *versionLog
	// sendTimes has the highest that is known of each table.
	sendTimes map[string]int64
	// corrected has the writes whose times have changed since they were stored.
	corrected []*write
	// unmerged has the keys with a blocked write that MergeBlocked has yet to visit.
	unmerged map[Key]struct{}
	// round is the current one. A refused write that was sent in an earlier round is due.
	round Round
	// failure says why the last push got no answer, and unanswered counts such pushes.
	failure    string
	unanswered streak
}

// write is a pending write. It must be removed from the index while it is changed.
type write struct {
	// Write has no watermark. Once it is delivered, it has no base, and the context and table ID of its answer.
	push.Write

	// position orders the writes, and is the key of the record. Unlike the number, it never changes.
	position Position
	state    kv.PendingState
	// isHeld is set while the write before it is undelivered. If it follows that, it lacks its context.
	isHeld bool
	link   link
	// parent is the position of the undelivered write from which a branch will get its context, or zero.
	parent Position
	// merge is shown in place of the value. awaitsFrom is merge.from of the merge that is the base, or zero.
	merge      merge
	awaitsFrom Position
	// copyPosition is where the log of versions has the copy with which a blocked write is merged. It is not stored.
	copyPosition Position
	// unconfirmed caches the result of awaitedBy. It is not stored.
	unconfirmed []push.Delivery
	// hasDiscardedBase is set if the base may contain an edit that was discarded (rebase.go).
	hasDiscardedBase bool
	// isDated is set if the write has a send time, or gets one when it is first sent.
	isDated bool
	// isConfirmed is set if the current core has the write that this one awaits. It is not stored.
	isConfirmed bool
	reason      kv.BlockReason
	message     string
	// created is the cluster's time of the first write that this one stands for.
	created time.Time
	// request identifies the client's request, or is zero.
	request requestHash
	// attempts, endsConflict and corrects are stored in the write's note. storedNote is what that record has.
	attempts   attempts
	storedNote note
	// endsConflict is set if the base was read from an unresolved key.
	endsConflict bool
	// corrects is the position of the refused write whose edit this one includes, or zero.
	corrects Position
	// movedTo is that of its edit, and is stored in its note too.
	movedTo string
	// sentRound is the round of the last attempt. Its refusal may be older than a right that was granted since.
	sentRound Round
	// refusal is not stored, so that a restart repeats every write at once.
	refusal refusal
	// kept is nil except in the writes of Queue.kept.
	kept *keeping
	// isRetained and formerlyKept are for a delivered write, and are stored in its note. The latter is push.Needs.With.
	isRetained   bool
	formerlyKept []string
	// isLoaded is set if the write is from an earlier run. It then lacks the fields below.
	isLoaded bool
	// startedAt is the Time.Elapsed of its first edit.
	startedAt time.Duration
	editedAt  editReading
	// expiryBefore is that of its base.
	expiryBefore expiry
}

func (w *write) key() Key { return Key{w.Table, w.Key} }

func (w *write) digest() digest { return digestOf(w.key(), w.Value, !w.IsDelete) }

func (w *write) isDiverged() bool { return w.reason == kv.BlockedDiverged }

// needsRetry reports whether a write is blocked, and is sent again only by Retry.
func (w *write) needsRetry() bool { return w.isDiverged() || w.reason == push.BlockedErased }

// writeOverhead is what a write counts for besides its texts. It exceeds the overhead in a push.
const writeOverhead = 128

func (w *write) size() int64 {
	return int64(writeOverhead + len(w.Table) + len(w.Key) + len(w.Value) + len(w.Base) + len(w.Context))
}

// storedSize includes the merge, which is not sent.
func (w *write) storedSize() int64 { return w.size() + int64(len(w.merge.value)) }

// Open returns the queue that consists of the records, which may be in any order. It keeps no reference
// to them. The error wraps ErrDamaged or ErrNewer.
func Open(config Config, records []Record, now Time) (*Queue, error) {
	config.MaxBytes = cmp.Or(config.MaxBytes, DefaultMaxBytes)
	if config.NewID == nil {
		config.NewID = randomID
	}
	stored, err := decodeRecords(records)
	if err != nil {
		return nil, err
	}
	q := &Queue{
		config: config, header: stored.header, keys: map[Key][]*write{}, index: newIndex(), clock: stored.header.time.resume(now), round: 1,
		saves: newSaveLog(cmp.Or(config.MaxSaves, DefaultMaxSaves), stored.saves, now), versions: stored.versions, sendTimes: map[string]int64{},
		kept: newKeptWrites(), retained: retainedWrites{byKey: map[Key]*write{}}, unmerged: map[Key]struct{}{},
	}
	q.versions.storedAt = stored.header.time.cluster
	if stored.header.time.hasWallGoneBack(now) {
		q.header.isTimeLost, q.header.timeLostAfter = true, q.header.position
	}
	for _, w := range stored.writes {
		if !mayFollow(q.last(w.key()), w) || q.index.byNumber.has(w) {
			return nil, fmt.Errorf("%w: write %d contradicts an earlier one", ErrDamaged, w.position)
		}
		w.isLoaded = true
		if w.isRetained {
			q.retained.add(w)
			continue
		}
		q.keys[w.key()] = append(q.keys[w.key()], w)
		q.index.add(w)
		q.retries.add(w.request, now)
		if w.state == kv.PendingDelivered {
			q.versions.add(w) // an earlier release may have stored no record of it
		}
	}
	for _, w := range stored.kept {
		q.kept.add(w)
	}
	q.NoteCopyReplaced()
	return q, nil
}

func randomID() (id push.DeviceID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

// mayFollow reports whether w can be the write of a key after previous, which is nil for the first.
func mayFollow(previous, w *write) bool {
	switch {
	case previous == nil:
		return !w.isHeld
	case previous.state == kv.PendingDelivered:
		return !w.isHeld && w.state != kv.PendingDelivered
	default:
		return w.isHeld && w.state == kv.PendingWaiting
	}
}

// ID returns the device ID of the latest write. It is zero before the first one.
func (q *Queue) ID() push.DeviceID { return q.header.id }

// Keys returns the keys that have a write, delivered or not, in no particular order.
func (q *Queue) Keys() iter.Seq[Key] { return maps.Keys(q.keys) }

// last returns the latest write of a key, or nil.
func (q *Queue) last(key Key) *write {
	if writes := q.keys[key]; len(writes) > 0 {
		return writes[len(writes)-1]
	}
	return nil
}

// undelivered returns the writes of a key that the cluster may lack, oldest first.
func (q *Queue) undelivered(key Key) []*write {
	writes := q.keys[key]
	if len(writes) > 0 && writes[0].state == kv.PendingDelivered {
		return writes[1:]
	}
	return writes
}

// following returns the write that is held behind the first undelivered one of a key, or nil.
func (q *Queue) following(key Key) *write {
	if writes := q.undelivered(key); len(writes) > 1 {
		return writes[1]
	}
	return nil
}

// insert makes w the last write of its key.
func (q *Queue) insert(c *Changes, w *write) {
	q.keys[w.key()] = append(q.keys[w.key()], w)
	q.index.add(w)
	q.header.writes++
	c.Records = append(c.Records, w.record())
	w.storeNote(c)
}

// update changes a write and stores it.
func (q *Queue) update(c *Changes, w *write, change func()) {
	q.index.update(w, change)
	c.Records = append(c.Records, w.record())
	w.storeNote(c)
}

func (q *Queue) remove(c *Changes, w *write) {
	q.detach(c, w)
	q.deleteRecords(c, w)
}

// detach takes a write out of its key and the index.
func (q *Queue) detach(c *Changes, w *write) {
	key := w.key()
	if mayBeShown := q.last(key) == w || q.hasRefusedValue(key); mayBeShown {
		c.Keys = append(c.Keys, key)
	}
	if q.keys[key] = slices.DeleteFunc(q.keys[key], func(other *write) bool { return other == w }); len(q.keys[key]) == 0 {
		delete(q.keys, key)
	}
	q.index.remove(w)
	q.markUnmerged(key)
}

func (q *Queue) deleteRecords(c *Changes, w *write) {
	q.header.writes--
	c.Records = append(c.Records, Record{Key: recordKey(w.position)})
	w.setNote(c, note{})
}

// finish adds the header to changes that are not empty.
func (q *Queue) finish(c Changes) Changes {
	if len(c.Records) > 0 {
		c.Records = append(c.Records, q.header.record())
	}
	return c
}

// identify gives a write the current device ID and the next number. Numbers follow the wall clock, so
// that a device that is restored from an old image does not use them again.
func (q *Queue) identify(w *write, now Time) {
	h := &q.header
	if h.id == (push.DeviceID{}) || h.isClone {
		h.id, h.isClone, h.isDated = q.config.NewID(), false, len(q.sendTimes) > 0
	}
	h.number = max(h.number+1, uint64(max(now.Wall.UnixMicro(), 0)))
	w.Device, w.Number, w.isDated, w.SendTime = h.id, h.number, h.isDated, 0
}
