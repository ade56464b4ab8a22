package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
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
		User: user, Device: w.Device, Number: w.Number, Mark: min(w.Mark, w.Number),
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
	if !sh.exceedsReceiptLimit(r.User) {
		return nil
	}
	reusesNumber := func(p *partition) bool { return p.rep.Receipts().HasNumber(r.Sender, r.Number) }
	if r.Number != r.Mark || slices.ContainsFunc(t.parts[:], reusesNumber) {
		return errUserReceiptsFull
	}
	return nil
}

func (sh *sharedState) exceedsReceiptLimit(endUser string) bool {
	// Deletes are never refused for room, so their receipts could take what is kept for small prefixes.
	limit := min(receipt.LargeUserBytes, sh.endUserRoom().Allowance(0)/4)
	return sh.receipts.totals.UserExceeds(endUser, limit)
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
	for _, t := range c.shared.store.tablesWhere((*table).hasHadReceipts) {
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

// Forgetting devices that never return; package receipt explains the horizon.

const (
	defaultForgetDevicesAfter = 90 * 24 * time.Hour
	// sendTimeSteps is how often the send time rises within Config.ForgetDevicesAfter. Each step is sent to all devices.
	sendTimeSteps = 64
	// maxForgottenSenders bounds the work on one partition in one round.
	maxForgottenSenders = 256
)

// errForgotten returns the error of a write that has no receipt, and a send time below the horizon.
func errForgotten(sendTime int64) error {
	const format = "the write was first sent around %s, and the cluster no longer knows whether it has counted (--forget-devices-after): " +
		"look at the key, and retry or discard the write"
	return reword.As(fmt.Sprintf(format, time.UnixMilli(sendTime).UTC().Format(time.DateOnly)), errDiverged)
}

// SendTime returns the send time that feeds announce for a table, or 0 unless this node is ready. It is for
// package kvnode.
func SendTime(e *Engine, table string) int64 {
	t, err := e.shared.store.table(table)
	if err != nil || !e.shared.store.isReady() {
		return 0
	}
	return e.shared.sendTime(t.horizon())
}

// sendTime returns the cluster time, rounded up to a step. A horizon may stem from a clock that was ahead, or from a
// member with a shorter period. New writes must then still have the whole period before they fall below it.
func (sh *sharedState) sendTime(horizon int64) int64 {
	period := sh.cfg.ForgetDevicesAfter.Milliseconds()
	step := max(period/sendTimeSteps, 1)
	return max(sh.time().UnixMilli()/step*step+step, horizon+period)
}

// horizon returns the highest horizon of the table's partitions, or 0.
func (t *table) horizon() (horizon int64) {
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { horizon = max(horizon, r.Receipts().Horizon()) })
	}
	return horizon
}

func (t *table) horizonLocked() (horizon int64) {
	for _, p := range t.parts {
		horizon = max(horizon, p.rep.Receipts().Horizon())
	}
	return horizon
}

// dateReceiptLocked raises the send time in the receipt of a write that is about to be applied. The receipt's watermark
// replaces the receipts of writes with lower numbers, which may have been sent later than this one was first.
func (sh *sharedState) dateReceiptLocked(t *table, r *receipt.Receipt) {
	if r.SendTime == 0 {
		return
	}
	r.SendTime = max(r.SendTime, sh.sendTime(t.horizonLocked()))
	for _, p := range t.parts {
		r.SendTime = max(r.SendTime, p.rep.Receipts().SendTime(r.Sender))
	}
}

// forgetDevices raises the horizons that free some receipts, and drops those below the horizons that all members have.
func (c *Core) forgetDevices() {
	if !c.boot.ready || c.now.Before(c.nextDeviceForget) {
		return
	}
	c.nextDeviceForget = c.now.Add(receiptDropInterval)
	defer c.shared.receipts.maybeUpdate(c.shared.store) // so that no report has much to count
	now, isConfirmed := c.process.clusterClock.safeTime(c.shared.published.Load(), c.now, c.wall)
	mayRaise := isConfirmed && c.leaving == nil && !c.shared.frozen.Load()
	limit, known := c.shared.cutoff(timeOf(now), c.shared.cfg.ForgetDevicesAfter).UnixMilli(), c.members.knownActors()
	for _, t := range c.shared.store.tablesWhere((*table).hasHadReceipts) {
		for _, p := range t.parts {
			var raised []replica.Reissued
			p.update(func(r *replica.Replica) {
				if next, ok := r.Receipts().NextHorizon(limit); ok && mayRaise && r.Self() == c.shared.cfg.Actor {
					raised = r.RaiseHorizon(horizonKey(p.id.Index), next)
				}
				r.Receipts().Forget(isAtAll(r, known), maxForgottenSenders)
			})
			c.retirement.sendReissued(p, raised)
		}
	}
}

// isAtAll returns a function that reports whether all these members are known to have a mutation.
func isAtAll(r *replica.Replica, members []clock.Actor) func(clock.Dot) bool {
	return func(d clock.Dot) bool {
		return !slices.ContainsFunc(members, func(member clock.Actor) bool { return !r.Knows(member, d) })
	}
}

// horizonKey returns the key with which the horizon of a partition travels. Clients may still use it, since a receipt
// is no version.
func horizonKey(partition int) string {
	for i := 0; ; i++ {
		if key := "\x00horizon" + strconv.Itoa(i); xxh3.HashString(key)%Partitions == uint64(partition) {
			return key
		}
	}
}

// Reports on receipts, from running totals.

// maxLaggingSamples is the number of devices by which a table's lagging members are found.
const maxLaggingSamples = 256

// receiptTotals guards the totals of a node. Its lock is taken before that of any partition.
type receiptTotals struct {
	mu     sync.Mutex
	totals *receipt.Totals
}

// read brings the totals up to date, and passes them to do.
func (rt *receiptTotals) read(s *store, do func(*receipt.Totals, map[string]*table)) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	do(rt.totals, rt.updateLocked(s))
}

// maybeUpdate is for the event loop, which must not wait while a report lists all devices. That report
// has just updated the totals.
func (rt *receiptTotals) maybeUpdate(s *store) {
	if rt.mu.TryLock() {
		defer rt.mu.Unlock()
		rt.updateLocked(s)
	}
}

// updateLocked returns the tables that it has counted.
func (rt *receiptTotals) updateLocked(s *store) map[string]*table {
	totals, tables := rt.totals, map[string]*table{}
	for _, t := range s.tablesWhere((*table).hasHadReceipts) {
		tables[t.name] = t
		totals.Update(t.name, func(visit func(int, *receipt.Store)) {
			for i, p := range t.parts {
				p.update(func(r *replica.Replica) { visit(i, r.Receipts()) })
			}
		})
	}
	totals.KeepTables(func(name string) bool { return tables[name] != nil })
	return tables
}

// SummarizeReceipts returns Status.Receipts. Its cost does not depend on the number of devices. It is for package kvnode.
func SummarizeReceipts(e *Engine) (out []kv.TableReceipts) {
	e.shared.receipts.read(e.shared.store, func(totals *receipt.Totals, tables map[string]*table) {
		for _, sum := range totals.Tables() {
			t, largest := tables[sum.Name], sum.Largest()
			out = append(out, kv.TableReceipts{
				Table: t.name, InMemory: t.options.Storage != kv.OnDisk, Devices: sum.NumDevices(), Bytes: sum.Bytes,
				LaggingBytes: sum.LaggingBytes, Lagging: e.shared.holdingBackReceipts(t, sum),
				LargestDevice: push.DeviceID(largest.Device.Device).String(), LargestBytes: largest.OwnBytes(),
			})
		}
	})
	return out
}

// Receipts describes the receipts of every device in each table that has any, sorted by table. It is for tests.
func (e *Engine) Receipts() (out []push.Receipts) {
	e.shared.receipts.read(e.shared.store, func(totals *receipt.Totals, tables map[string]*table) {
		for _, sum := range totals.Tables() {
			t := tables[sum.Name]
			all := push.Receipts{Table: t.name, InMemory: t.options.Storage != kv.OnDisk, Lagging: e.shared.holdingBackReceipts(t, sum)}
			for s := range sum.Shares() {
				all.Devices = append(all.Devices, push.DeviceReceipts{
					User: s.Device.User, Device: s.Device.Device, Count: s.Count, Bytes: s.Bytes, BelowMark: s.BelowWatermark, LastWrite: time.UnixMilli(s.LastTime).UTC(),
				})
			}
			slices.SortFunc(all.Devices, func(a, b push.DeviceReceipts) int {
				return cmp.Or(cmp.Compare(a.User, b.User), bytes.Compare(a.Device[:], b.Device[:]))
			})
			out = append(out, all)
		}
	})
	return out
}

// holdingBackReceipts names the members that are not known to have the watermark of a device that has receipts below it.
func (sh *sharedState) holdingBackReceipts(t *table, sum *receipt.TableTotals) (names []string) {
	var samples []*receipt.Share
	for s := range sum.Lagging() {
		if samples = append(samples, s); len(samples) == maxLaggingSamples {
			break
		}
	}
	for _, m := range sh.published.Load().known {
		lacksWatermark := func(s *receipt.Share) bool { return !t.parts[s.Partition].isKnownTo(m.Actor, s.Carrier) }
		if m.Name != sh.cfg.Name && slices.ContainsFunc(samples, lacksWatermark) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (p *partition) isKnownTo(member clock.Actor, d clock.Dot) (is bool) {
	p.view(func(r *replica.Replica) { is = r.Knows(member, d) })
	return is
}

// ViewWriters calls read with the devices that have receipts at this node. It must not keep them, nor call the engine.
// It is for package kvnode.
func ViewWriters(e *Engine, read func(push.Writers)) {
	e.shared.receipts.read(e.shared.store, func(totals *receipt.Totals, _ map[string]*table) { read(writers{totals}) })
}

// writers implements push.Writers.
type writers struct{ totals *receipt.Totals }

func (w writers) Len() int { return w.totals.NumDevices() }

func (w writers) CountBefore(t time.Time) int { return w.totals.NumWrittenBefore(t.UnixMilli()) }

func (w writers) Find(user string, id push.DeviceID) (push.Writer, bool) {
	d := w.totals.Device(receipt.Sender{User: user, Device: id})
	if d == nil {
		return push.Writer{}, false
	}
	return writerOf(d), true
}

func (w writers) Ascend(from push.DeviceID, yield func(push.Writer) bool) {
	for d := range w.totals.DevicesFrom(from) {
		if !yield(writerOf(d)) {
			return
		}
	}
}

func writerOf(d *receipt.Device) push.Writer {
	return push.Writer{User: d.User, Device: d.Device, Receipts: d.Count(), LastWrite: time.UnixMilli(d.LastTime).UTC()}
}
