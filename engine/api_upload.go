package engine

// Repeated uploads.
//
// A browser repeats the upload of an attachment until a node answers. Anna's first attempt is stored, its answer is lost,
// and Ben deletes the file. A delete leaves no trace in a content table, so her next attempt would bring it back.
//
// So each attempt has a number, and leaves a receipt (package receipt) when all its bytes have arrived. A repetition is
// refused if the key is absent although an earlier attempt may have been stored.
//
// The receipt precedes the write, since that may be forwarded to the key's home node. If the write is refused, a second
// receipt withdraws the first. If the node crashes between the two, the repetition is refused needlessly, and Anna is asked.
//
// Attempt n has the receipt 2n, and its withdrawal 2n+1. Watermarks and the horizon remove them as they do those of pushes.

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

var errUploadDeleted = reword.As("erased: an earlier attempt may have stored the file, which has then been deleted: "+
	"upload it again if it is still needed", kv.ErrErased)

// upload is one attempt at a put to a content table. Its idempotency key is upload:DEVICE:MARK:FIRST:NUMBER:SENT.
type upload struct {
	from receipt.Sender
	// number is that of this attempt, and first that of the earliest one without an answer. mark is the lowest first among
	// the device's uploads to the table.
	mark, first, number uint64
	// sentAt is no later than the attempt first, in Unix milliseconds of the cluster's time.
	sentAt int64
}

// uploadOf returns false unless a call has the idempotency key of an upload.
func uploadOf(ctx context.Context) (u upload, ok bool) {
	key := kv.CallOptionsOf(ctx).IdempotencyKey
	text, isUpload := strings.CutPrefix(key[strings.LastIndexByte(key, '\n')+1:], "upload:") // after the user's name
	if !isUpload {
		return u, false
	}
	fields := strings.Split(text, ":")
	device, err := hex.DecodeString(fields[0])
	var numbers [4]uint64
	if err != nil || len(device) != len(u.from.Device) || len(fields) != 1+len(numbers) {
		return u, false
	}
	for i := range numbers {
		if numbers[i], err = strconv.ParseUint(fields[1+i], 10, 62); err != nil {
			return u, false
		}
	}
	u = upload{mark: numbers[0], first: numbers[1], number: numbers[2], sentAt: int64(numbers[3])}
	u.from = receipt.Sender{User: caller.User(ctx), Device: [16]byte(device)}
	return u, u.mark <= u.first && u.first <= u.number
}

// receipt returns the receipt of an attempt, without its times and dots.
func (u upload) receipt(key string, attempt uint64) receipt.Receipt {
	id := hash128(fmt.Appendf(nil, "upload %x %d %s", u.from.Device, attempt, key))
	return receipt.Receipt{Sender: u.from, Number: 2 * attempt, Mark: 2 * u.mark, ID: id}
}

// putUpload implements Put for an upload.
func (e *Engine) putUpload(ctx context.Context, name string, u upload, ws []replica.Write, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	t, err := e.writable(ctx, name, ws, o)
	if err != nil {
		return kv.Written{}, err
	}
	sh, key := e.shared, kvs[0].Key
	if !t.hasReferences() || !sh.store.understands(level17) {
		return e.write(ctx, name, ws, kvs, o)
	}
	_, endUser := caller.Writer(ctx)
	made, isAbsent := u.receipt(key, u.number), t.lacksValue(key)
	var mayWithdraw bool
	updateAll(t.partitions(), func() {
		mayBeStored := u.mayBeStoredLocked(t, key)
		if err = cmp.Or(sh.checkWritableLocked(t.partitions()), u.checkLocked(t, key, mayBeStored && isAbsent)); err != nil {
			return
		}
		if endUser == nil || sh.hasRoomForUploadLocked(t, &made) {
			sh.addUploadReceiptLocked(t, key, made)
			mayWithdraw = !mayBeStored
		}
	})
	if err != nil {
		return kv.Written{}, err
	}
	e.wakeLoop()
	written, err := e.write(ctx, name, ws, kvs, o)
	if mayWithdraw && hasChangedNothing(err) {
		e.withdrawUpload(t, key, made)
	}
	return written, err
}

// mayBeStoredLocked reports whether an earlier attempt has left a receipt that is not withdrawn, or may have.
func (u upload) mayBeStoredLocked(t *table, key string) bool {
	if u.first == u.number {
		return false
	}
	var latest *receipt.Receipt
	for _, r := range t.partition(key).rep.ReceiptsOf(key) {
		isOfUpload := r.Sender == u.from && r.Number >= 2*u.first
		if isOfUpload && (latest == nil || r.Number > latest.Number) {
			latest = &r
		}
	}
	if latest != nil {
		return latest.Number%2 == 0
	}
	// The receipt may have been dropped, if a copy of the browser's profile has uploaded since, or the browser was away for months.
	isBelowWatermark := func(p *partition) bool { return 2*u.first < p.rep.Receipts().Mark(u.from) }
	return slices.ContainsFunc(t.parts[:], isBelowWatermark) || u.sentAt < t.horizonLocked()
}

func (u upload) checkLocked(t *table, key string, mayBeDeleted bool) error {
	receipts := t.partition(key).rep.Receipts()
	own, first := u.receipt(key, u.number), u.receipt(key, u.first)
	// A proxy has held an attempt back until the browser has made the next one, whose file may be deleted by now.
	isOvertaken := receipts.HasLater(key, &own)
	switch {
	case mayBeDeleted, isOvertaken:
		return errUploadDeleted
	case receipts.IsFull(key, &first):
		return errReceiptsFull
	}
	return nil
}

// hasRoomForUploadLocked keeps a stranger from filling the node with receipts. Above the limit, an upload gets one only if
// that replaces all others of its device.
func (sh *sharedState) hasRoomForUploadLocked(t *table, r *receipt.Receipt) bool {
	if !sh.exceedsReceiptLimit(r.User) {
		return true
	}
	knowsDevice := func(p *partition) bool { return p.rep.Receipts().Has(r.Sender) }
	return slices.ContainsFunc(t.parts[:], knowsDevice) && sh.checkEndUserReceiptsLocked(t, r) == nil
}

func (sh *sharedState) addUploadReceiptLocked(t *table, key string, r receipt.Receipt) {
	r.Time = sh.time().UnixMilli()
	r.SendTime = r.Time
	sh.dateReceiptLocked(t, &r)
	p := t.partition(key)
	p.rep.RestoreReceipt(strings.Clone(key), r)
	sh.store.markToSend(p)
}

func (e *Engine) withdrawUpload(t *table, key string, made receipt.Receipt) {
	made.Number++
	updateAll(t.partitions(), func() {
		if e.shared.checkWritableLocked(t.partitions()) == nil {
			e.shared.addUploadReceiptLocked(t, key, made)
		}
	})
	e.wakeLoop()
}

// hasChangedNothing reports whether the error of a write is certainly a refusal.
func hasChangedNothing(err error) bool {
	refusals := []error{kv.ErrConflict, kv.ErrNoQuorum, kv.ErrNotReady, kv.ErrOverloaded, kv.ErrMemoryFull, kv.ErrDiskFull}
	isRefusal := slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
	return isRefusal && !errors.Is(err, kv.ErrNotAcknowledged)
}
