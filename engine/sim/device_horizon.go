package sim

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
)

// Histories in which the cluster forgets devices.
//
// Days pass often, and nodes keep receipts for less than that. Every third device is of a release without send
// times, and may be upgraded at a restart. Besides all other checks, the oracle requires that:
//
//   - a write diverges only if its first attempt is old, however old the write itself is;
//   - at the end, the receipts with send times are gone and the others are not;
//   - after that, no old push is applied again.

// The counters of these histories.
const (
	countTooOld        = "write that is blocked because its device was forgotten"
	countForgotten     = "device that must be forgotten"
	countNotForgotten  = "device that must not be forgotten"
	countOldImage      = "write that an image older than the horizon repeats"
	countDeviceUpgrade = "device that is upgraded"
)

// forgetDevices makes the nodes of a history that has not begun forget devices.
func (s *devices) forgetDevices(after time.Duration) {
	s.w.profile.forgetDevicesAfter = after
	if !s.w.profile.alwaysTrap {
		s.days = 3 * time.Second
	}
}

func (s *devices) areForgotten() bool { return s.w.profile.forgetDevicesAfter > 0 }

// mayBeForgotten reports whether something has happened long enough ago. The nodes' clocks may be hours wrong.
func (s *devices) mayBeForgotten(at time.Time) bool {
	return s.areForgotten() && s.w.now.Sub(at) > s.w.profile.forgetDevicesAfter/2
}

// mayUpgrade is called when a device boots.
func (d *device) mayUpgrade() {
	hasRunRelease := d.isReleased && d.queue != nil
	if hasRunRelease && d.s.areForgotten() && !d.w.faultsStopped && d.w.chance(0.2) {
		d.w.counts[countDeviceUpgrade]++
		d.isReleased = false
	}
}

// observeSendTimes gives the queue those of the copy.
func (d *device) observeSendTimes() {
	for table, t := range d.copy.sendTimes {
		if !d.isReleased {
			d.queue.ObserveSendTime(table, t)
		}
	}
}

// allowForOldImage makes the one exception of the guarantee: an image that is older than the horizon can repeat a
// write that was still unsent in it. The attempt then counts as another write.
func (s *devices) allowForOldImage(p *pushedWrite, a *attempt) bool {
	isForgotten := func(earlier attempt) bool { return earlier.sendTime != p.SendTime && s.mayBeForgotten(earlier.at) }
	hasForgottenAttempt := func(c *change) bool { return c.isCloned && slices.ContainsFunc(c.applied, isForgotten) }
	if !p.changes[0].isCloned || !slices.ContainsFunc(s.changes[p.key()], hasForgottenAttempt) {
		return false
	}
	s.w.counts[countOldImage]++
	a.content ^= uint64(p.SendTime)
	return true
}

// mayReuseNumber reports whether a write may be applied although an attempt at another change had its number. For
// example, a device and its clone each give their next write the same number, and the clone first sends its write after
// the cluster has forgotten the other. No receipt is left to show the clash, and each write counts once.
func (s *devices) mayReuseNumber(p *pushedWrite, other *change, earlier attempt) bool {
	isWriteOfClone := s.clonedIDs[p.Device] && !slices.Contains(p.changes, other)
	mayLackReceipt := earlier.sendTime != 0 && s.mayBeForgotten(earlier.at)
	return isWriteOfClone && mayLackReceipt && p.SendTime > earlier.sendTime
}

// checkForgetting lets all devices stay away, and then lets all their pushes arrive once more.
func (s *devices) checkForgetting() {
	if !s.areForgotten() || s.w.err != nil {
		return
	}
	n := s.w.staying()[0]
	before := n.writers()
	for range 3 { // a send time may be a whole period ahead
		s.pass(s.w.profile.forgetDevicesAfter)
		s.w.run(3 * time.Second)
	}
	s.w.awaitQuiescence()
	s.w.run(3 * time.Second)
	for _, m := range s.w.staying() {
		s.checkWriters(m, before)
	}
	for _, p := range s.pushes {
		s.submit(p, pick(s.w, s.w.staying()), func([]push.Answer) {})
		s.w.run(5 * time.Millisecond)
	}
	s.w.awaitQuiescence()
}

func (s *devices) checkWriters(n *node, before []push.DeviceID) {
	left := n.writers()
	for _, id := range before {
		isUndated := func(w push.Write) bool { return w.Device == id && w.SendTime == 0 }
		mustStay := isErasedWriter(id) || slices.ContainsFunc(s.pushes, func(p *sentPush) bool { return slices.ContainsFunc(p.whole, isUndated) })
		if slices.Contains(left, id) != mustStay {
			s.w.fail("at %s, it is %v that device %v has receipts at the end", n.name, !mustStay, id)
		}
		if mustStay {
			s.w.counts[countNotForgotten]++
		} else {
			s.w.counts[countForgotten]++
		}
	}
}

// writers lists the devices of which a node has receipts.
func (n *node) writers() (ids []push.DeviceID) {
	_, _ = n.driver.Call(func(_ context.Context, e *engine.Engine) error { // the node is ready
		engine.ViewWriters(e, func(all push.Writers) {
			all.Ascend(push.DeviceID{}, func(w push.Writer) bool {
				ids = append(ids, w.Device)
				return true
			})
		})
		return nil
	}, nil)
	return ids
}
