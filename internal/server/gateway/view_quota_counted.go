package gateway

// The bytes under a prefix at a node, which counts them; see package quota.

import (
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/kv"
)

// minRetainedBytes is what any prefix may retain. Every edit has a record for a moment, so a tiny limit would
// refuse a person who types.
const minRetainedBytes = 1 << 20

// errNoRoom is not kv.ErrMemoryFull, for which clients try other nodes for many seconds.
var errNoRoom = fmt.Errorf("%w: %s, and nothing was written: delete some of your keys, or try again later", access.ErrQuotaExceeded, userlimit.NoRoom)

// reserveCounted reserves room for a write whose value has size bytes, and which adds growth to the stored ones.
func (p *writePlan) reserveCounted(w *plannedWrite, size, growth int64) error {
	_, limit, kind := p.limitsOf(w)
	needed := quota.Size{Stored: max(growth, 0)}
	if w.isContent && size > 0 {
		needed.Retained, needed.Chunks = min(size, w.before.shown), size
	}
	// In this order, a write that ends meanwhile is counted twice, and never missed.
	own, all := p.setPending(w, needed)
	used := w.used().Plus(own)
	marks := w.markBytes()
	used.Stored += marks

	node := p.view.gateway.counter
	allowance := node.MemoryRoom().Allowance(all.Memory())
	lacksRoom := used.Memory() > allowance
	mayLeave := used.Memory() + w.baseSize // if it becomes a sibling
	if w.isContent {
		allowance = node.ChunkRoom().Allowance(0) // the chunks of uploads in progress are in the store already
		lacksRoom = lacksRoom || used.Chunks > allowance
		mayLeave = used.Chunks
	} else {
		mayLeave += min(size, w.before.shown)
	}
	retainsTooMuch := used.Retained > max(min(int64(limit), allowance), minRetainedBytes)
	switch {
	case retainsTooMuch && used.Retained > int64(limit):
		w.shortage = retainedError(w, limit, kind)
	case lacksRoom || mayLeave > allowance:
		w.shortage = errNoRoom
	}
	w.isOverfull = w.shortage != nil || used.Stored > siblingFactor*int64(limit)

	var refusal error
	switch {
	case growth > 0 && used.Stored > int64(limit):
		w.shortage, refusal = nil, mentionMarks(quotaError(w, used.Stored, limit, kind), marks, limit)
	case lacksRoom && needed != quota.Size{}, retainsTooMuch && !w.freesMemory(size):
		refusal = w.shortage
	default:
		refusal = p.checkPolicy(w, used, all, size, growth)
	}
	if refusal != nil {
		p.setPending(w, quota.Size{})
	}
	return refusal
}

// mentionMarks extends a refusal if the marks of erased keys take most of the limit.
func mentionMarks(refusal error, marks int64, limit access.Size) error {
	if marks <= int64(limit)/2 {
		return refusal
	}
	return fmt.Errorf("%w; erased keys take %dKiB of that, so you may have to ask for a higher limit", refusal, marks>>10)
}

// used returns what counts towards the limit of a write.
func (w *plannedWrite) used() quota.Size {
	if w.space != nil {
		return w.space.used()
	}
	return w.counted.Ledger().Size(w.prefix.Prefix)
}

// markBytes returns what the marks of erased keys add to that.
func (w *plannedWrite) markBytes() int64 {
	if w.space != nil {
		return w.space.markBytes()
	}
	return w.counted.MarkBytes(w.prefix.Prefix)
}

// freesMemory reports whether a write must pass however much its prefix retains. Any smaller value will not do: while
// a member is down, a user could keep adding a megabyte to the history by writing one byte less.
func (w *plannedWrite) freesMemory(size int64) bool {
	switch {
	case size < 0:
		return true
	case w.before.stored == 0:
		return false
	case w.isContent: // any chunk is in addition to the old ones
		return size == 0
	case w.before.numSiblings > 1: // their history goes with them
		return size <= w.before.stored
	}
	return size <= w.before.shown/2
}

// setPending replaces the reservation of a write, and returns the sums of its prefix and of all.
func (p *writePlan) setPending(w *plannedWrite, size quota.Size) (own, all quota.Size) {
	change := size.Minus(w.pending)
	w.pending = size
	p.reserveUnderPolicy(w, change)
	if w.space != nil {
		_, _, kind := p.limitsOf(w)
		return p.view.gateway.pending.Add(kind, w.space.name, change)
	}
	return p.view.gateway.pending.Add(w.table, w.prefix.Prefix, change)
}

func retainedError(w *plannedWrite, limit access.Size, kind string) error {
	advice := "resolve or delete the keys that have conflicts, or try again later"
	if w.isContent {
		advice = "try again later, when they have been removed, which usually takes up to half an hour"
	}
	subject := describePrefix(w.prefix)
	if w.space != nil {
		subject = w.space.subject
	}
	return fmt.Errorf("%w: the earlier values that are still kept for %s have reached the limit of %s (%s): %s",
		access.ErrQuotaExceeded, subject, limit, kind+w.setting(), advice)
}

// chargeFailedUpload charges the chunks of a value that has not been written.
func (w *plannedWrite) chargeFailedUpload(err error) {
	hasFailed := err != nil && !errors.Is(err, kv.ErrNotAcknowledged)
	hasChunks := w.isContent && w.size > 0
	if !hasFailed || !hasChunks {
		return
	}
	if w.upload != nil {
		w.upload.Fail(w.key, time.Now())
	} else {
		w.counted.Ledger().AddGarbage(w.key, quota.ChunkBytes(w.size), time.Now())
	}
}

// explain gives the store's refusal of the writes its reason in an end user's terms.
func (p *writePlan) explain(err error) error {
	if err == nil {
		return nil
	}
	_, isPartlyWritten := errors.AsType[*kv.RefusedKeysError](err)
	hasShortage := len(p.writes) == 1 && p.writes[0].shortage != nil
	switch {
	case isPartlyWritten, errors.Is(err, kv.ErrNotAcknowledged), errors.Is(err, errTooLargeForUser):
		return err
	case errors.Is(err, kv.ErrMemoryFull), errors.Is(err, kv.ErrDiskFull):
		return errNoRoom
	case hasShortage && errors.Is(err, kv.ErrValueTooLarge): // the engine knows only that it may leave no sibling
		return p.writes[0].shortage
	}
	return err
}
