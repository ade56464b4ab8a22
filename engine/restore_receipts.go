package engine

// Receipts in backups.
//
// A device repeats a write whose answer was lost, also to a table that has been restored meanwhile. The write
// must count there if and only if the backup lacks it. A backup is not a snapshot, so this is decided for each
// key: its record has the receipts of exactly the writes that its value contains. A key without a value has a
// record too if it has receipts, or a repeated write would undo its delete.
//
// A restore adds a key's receipts under the same lock as its versions, and only if the key then has the
// backup's value. They get dots of the restoring node.
//
// A request can also be delayed, for example in a proxy, until its device has had an answer and the receipt is dropped.
// Only the device's watermark then keeps it from counting again. So each watermark is saved after the keys, as the receipt
// of a key of its own, which a merging restore cannot leave out. It also refuses the writes below it that the backup lacks.
// Their device has had its answers, so they are lost like any other edit after the backup. An increment of a
// continuous backup has only the watermarks in the receipts of its keys.
//
// The horizon is saved after the keys, since their receipts may be forgotten meanwhile. It is restored before them.

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// receiptPoll is how often a backup looks for the writes that a version has overtaken.
const receiptPoll = 2 * time.Millisecond

// mayHaveReceipts reports whether devices can write the table, or have done so in an earlier merge mode.
func (t *table) mayHaveReceipts() bool {
	hasReceipts := func(p *partition) (has bool) {
		p.view(func(r *replica.Replica) { has = !r.Receipts().IsEmpty() })
		return has
	}
	return t.mergeMode() == kv.MergeThreeWay || slices.ContainsFunc(t.parts[:], hasReceipts)
}

// receiptBackup reads the keys of one table together with their receipts.
type receiptBackup struct {
	engine *Engine
	table  *table
	// history is told what has been read. It may be nil.
	history *historyExport
	// waitLeft is how long it may still wait for receipts. The only node that has them may be down.
	waitLeft time.Duration
}

// keys yields the keys that have a value or a receipt. Both kinds are listed under one lock, or a key that
// is deleted in between would be missed.
func (b *receiptBackup) keys() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, p := range b.table.parts {
			var keys []string
			p.view(func(r *replica.Replica) {
				keys = r.Receipts().KeysWhere(func(clock.Dot) bool { return true })
				for key := range r.AllInMemory() {
					keys = append(keys, key)
				}
				b.history.noteListed(p, r)
			})
			slices.Sort(keys)
			for _, key := range slices.Compact(keys) {
				if !yield(key) {
					return
				}
			}
		}
	}
}

// read returns the record of a key, or nil if it has neither a value nor a receipt.
func (b *receiptBackup) read(ctx context.Context, key string) (*archive.Entry, error) {
	var seen clock.Context
	var receipts []receipt.Receipt
	versions := b.table.partition(key).load(key, func(r *replica.Replica) {
		seen, receipts = contextOf(r.AppendContext(nil, key)), r.ReceiptsOf(key)
	})
	entry, seenByMerge, err := b.engine.backupEntry(ctx, b.table, key, versions)
	if err != nil {
		return nil, err
	}
	if seenByMerge != nil {
		versions, seen = nil, seenByMerge
	}
	if err := b.history.noteRead(ctx, key, versions, seen); err != nil {
		return nil, err
	}
	receipts = slices.DeleteFunc(b.appendLate(ctx, receipts, key, seen), receipt.IsWatermark)
	if len(receipts) == 0 {
		return entry, nil
	}
	if entry == nil {
		entry, versions = &archive.Entry{Key: []byte(key)}, nil
	}
	notes := entry.Notes()
	for _, r := range receipts {
		isCurrent := len(versions) == 1 && versions[0].Dot == r.Dot
		entry.Receipts = append(entry.Receipts, archive.Receipt{
			User: r.User, Device: r.Device, Number: r.Number, ID: r.ID, Time: r.Time, SendTime: r.SendTime, IsCurrent: isCurrent,
		})
		notes.Watermarks = append(notes.Watermarks, r.Mark)
	}
	return entry, nil
}

// appendLate appends the receipts that have arrived since the key was first read, if the saved value has seen
// their writes. For example, a client reads what a device has pushed at a, and puts its edit here before a's version arrives.
func (b *receiptBackup) appendLate(ctx context.Context, receipts []receipt.Receipt, key string, seen clock.Context) []receipt.Receipt {
	var held []receipt.Receipt
	for isComplete := false; ; b.waitLeft -= receiptPoll {
		b.table.partition(key).view(func(r *replica.Replica) { isComplete, held = r.HasAllOf(seen), r.ReceiptsOf(key) })
		if isComplete || b.waitLeft <= 0 || !wait.Sleep(ctx, receiptPoll) {
			break
		}
	}
	known := make(map[clock.Dot]bool, len(receipts))
	for _, r := range receipts {
		known[r.Dot] = true
	}
	return append(receipts, slices.DeleteFunc(held, func(r receipt.Receipt) bool { return known[r.Dot] || !seen.Covers(r.Dot) })...)
}

// backUpDroppedReceipts saves what stands for the receipts that a table no longer has: the watermarks and the horizon.
func backUpDroppedReceipts(to *archive.Writer, t *table) error {
	for _, r := range t.watermarks() {
		saved := archive.Receipt{User: r.User, Device: r.Device, Number: r.Mark, Time: r.Time, SendTime: r.SendTime}
		key := fmt.Appendf(nil, "\x00watermark%x", hash128(append(r.Device[:], r.User...)))
		entry := &archive.Entry{Key: key, Receipts: []archive.Receipt{saved}}
		entry.Notes().Watermarks = []uint64{r.Mark}
		if err := to.Write(archive.Record{AbsentKey: entry}); err != nil {
			return err
		}
	}
	if horizon := t.horizon(); horizon != 0 {
		return to.Write(archive.Record{Horizon: horizon})
	}
	return nil
}

// watermarks returns the receipt with the highest watermark of each device. It locks the whole table, because a receipt may
// be dropped from one partition as soon as a higher watermark arrives in another.
func (t *table) watermarks() []receipt.Receipt {
	highest := receipt.Highest{}
	updateAll(t.partitions(), func() {
		for _, p := range t.parts {
			highest.Add(p.rep.Receipts())
		}
	})
	return highest.Sorted()
}

// restoreReceipts adds the receipts of a key that has just got the backup's value, with the outcome done. It
// returns the dots of the further mutations that this takes.
func restoreReceipts(rep *replica.Replica, key string, saved *archive.Entry, done replica.Written) (dots []clock.Dot) {
	isVersionFree := done.New && len(done.Versions) == 1
	watermarks := saved.Notes().Watermarks
	for i, s := range saved.Receipts {
		r := receipt.Receipt{User: s.User, Device: s.Device, Number: s.Number, ID: s.ID, Time: s.Time, SendTime: s.SendTime}
		if i < len(watermarks) { // a backup of version 0.3.0 has none
			r.Mark = watermarks[i]
		}
		if s.IsCurrent && isVersionFree {
			// The answer to the repetition names this dot. If the device has deleted the key since, that delete
			// must replace the version.
			r.Dot, isVersionFree = done.Dot, false
		}
		if d, isNew := rep.RestoreReceipt(key, r); isNew {
			dots = append(dots, d)
		}
	}
	return dots
}

// restoreHorizon gives the current table the horizon of its backup, and waits until all connected members have it.
func (o *restoration) restoreHorizon(ctx context.Context) error {
	t, err := o.target()
	if err != nil || !t.isReplicated() {
		return err
	}
	p := t.parts[0]
	var raised []replica.Reissued
	p.update(func(r *replica.Replica) {
		if err = o.shared.checkWritableLocked(t.parts[:1]); err == nil {
			raised = r.RaiseHorizon(horizonKey(p.id.Index), o.current.horizon)
		}
	})
	if len(raised) == 0 {
		return err
	}
	o.shared.store.markToSend(p)
	o.engine.wakeLoop()
	_, err = o.engine.awaitWaiter(ctx, restoreWaiter([]waitDot{{p: p, dot: raised[0].Dots[0]}}, t.isStaged))
	return err
}

// memoryOfReceipts estimates what the receipts of a key take once they are restored.
func memoryOfReceipts(e *archive.Entry) int {
	return len(e.Receipts) * (receipt.StoredBytes + len(e.Key))
}
