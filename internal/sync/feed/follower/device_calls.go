package follower

// The methods of a Follower that only a device uses.

import (
	"context"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
)

// ShowPending changes what a device shows over its copy, in one snapshot, which is current when it
// returns. The follower keeps the values. Pending writes are not stored with the copy, so pass all of
// them after Start.
func (f *Follower) ShowPending(all []Pending) {
	f.step(func(now time.Duration) {
		f.machine.ShowPending(all)
		f.machine.maybeSync(now)
	})
}

// AskAbout asks the cores about delivered writes that are not shown. Snapshot.Confirmed lists each once the
// stored copy has it.
func (f *Follower) AskAbout(all []push.Delivery) {
	if len(all) == 0 {
		return
	}
	f.step(func(now time.Duration) {
		f.machine.AskAbout(all)
		f.machine.maybeSync(now)
	})
}

// Release removes deliveries from Snapshot.Confirmed, once the queue has durably dropped their writes.
func (f *Follower) Release(all []push.Delivery) {
	f.step(func(time.Duration) { f.machine.Release(all) })
}

// AwaitOnPublish returns once DeviceConfig.OnPublish has been given the current snapshot.
func (f *Follower) AwaitOnPublish() { f.step(func(time.Duration) {}) }

// RequestSync sends a sync as soon as possible, and does not wait for it.
func (f *Follower) RequestSync() { f.requestSync() }

// AddWaiter makes a device that has no core connect at once, and about every second until done is called.
// It has no effect on another replica.
func (f *Follower) AddWaiter() (done func()) {
	if f.device == nil {
		return func() {}
	}
	f.step(func(now time.Duration) { f.machine.AddWaiters(now, 1) })
	return sync.OnceFunc(func() { f.step(func(now time.Duration) { f.machine.AddWaiters(now, -1) }) })
}

// limitRead returns the context of a read that has to wait for a core. That of a device is done at once
// while it is offline.
func (f *Follower) limitRead(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := readTimeout
	if f.device != nil && f.Snapshot().hasStarted {
		timeout = deviceReadTimeout
		f.step(func(now time.Duration) {
			if f.machine.isOffline(now) {
				timeout = 0
			}
		})
	}
	return context.WithTimeout(ctx, timeout)
}
