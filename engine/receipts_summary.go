package engine

// Reports on receipts, from running totals.

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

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
	for _, t := range s.sortedTables() {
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
