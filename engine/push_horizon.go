package engine

// Forgetting devices that never return; package receipt explains the horizon.

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
)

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
func (sh *sharedState) dateReceiptLocked(t *table, w *replica.Write) {
	r := w.Receipt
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
	for _, t := range c.shared.store.sortedTables() {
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
