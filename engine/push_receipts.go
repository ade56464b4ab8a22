package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// receiptOf returns the receipt that a write gets if it is applied now, without its dots. The ID leaves out
// the table's ID and the context, so that it stays the same if the table accepts old writes. It leaves out
// the user too, who may change between two attempts.
func (sh *sharedState) receiptOf(user string, w *push.Write) *receipt.Receipt {
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, 128), w.Device[:]...), w.Number)
	for _, sum := range [...]xxh3.Uint128{xxh3.HashString128(w.Key), hashIf(!w.IsDelete, w.Value), hashIf(!w.IsNew, w.Base)} {
		part := sum.Bytes()
		b = append(b, part[:]...)
	}
	return &receipt.Receipt{
		Sender: receipt.Sender{User: user, Device: w.Device}, Number: w.Number, Mark: min(w.Mark, w.Number),
		ID: hash128(b), Time: sh.time().UnixMilli(), SendTime: w.SendTime,
	}
}

func hashIf(exists bool, value []byte) xxh3.Uint128 {
	if !exists {
		return xxh3.Uint128{}
	}
	return xxh3.Hash128(value)
}

var errUserReceiptsFull = fmt.Errorf("%w: the nodes keep too many receipts for this user's devices, so each must deliver its oldest write first: "+
	"unblock or remove that write", kv.ErrOverloaded)

// checkEndUserReceiptsLocked keeps a stranger from filling the node with receipts, by writing and deleting many keys under
// a watermark that never rises. Above the limit, it accepts only a device's oldest undelivered write, whose receipt replaces
// all earlier ones. So an honest device gets slower, but is never stuck.
func (sh *sharedState) checkEndUserReceiptsLocked(t *table, r *receipt.Receipt) error {
	// Deletes are never refused for room, so their receipts could take what is kept for small prefixes.
	limit := min(receipt.LargeUserBytes, sh.endUserRoom().Allowance(0)/4)
	if !sh.receipts.totals.UserExceeds(r.User, limit) {
		return nil
	}
	reusesNumber := func(p *partition) bool { return p.rep.Receipts().HasNumber(r.Sender, r.Number) }
	if r.Number != r.Mark || slices.ContainsFunc(t.parts[:], reusesNumber) {
		return errUserReceiptsFull
	}
	return nil
}

// receiptDropInterval is the time between searches for needless receipts.
const receiptDropInterval = time.Second

// dropReceipts drops the receipts below the watermarks that all known members have. A node that is not ready may
// not know all members yet.
func (c *Core) dropReceipts(known []clock.Actor) {
	if !c.boot.ready || c.now.Before(c.nextReceiptDrop) {
		return
	}
	c.nextReceiptDrop = c.now.Add(receiptDropInterval)
	for _, t := range c.shared.store.sortedTables() {
		watermarks := receipt.Watermarks{}
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { r.Receipts().AddDue(watermarks) })
		}
		if len(watermarks) > 0 {
			t.dropReceiptsOf(watermarks, known)
		}
	}
}

func (t *table) dropReceiptsOf(watermarks receipt.Watermarks, known []clock.Actor) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { r.Receipts().RaiseToReplicated(watermarks, isAtAll(r, known)) })
	}
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) {
			r.Receipts().DropBelow(watermarks)
			r.CompactReceipts()
		})
	}
}
