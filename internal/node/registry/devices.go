package registry

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxDeviceBytes bounds the memory of all devices, which is enough for 20,000. Beyond it, those that
	// were heard longest ago are forgotten.
	maxDeviceBytes = 16 << 20
	// maxDevicesOfEndUser keeps one end user, who may be a stranger, from pushing all other devices off the list
	// by connecting under ever new names. Devices that are connected do not give way, since their streams are limited.
	maxDevicesOfEndUser = 100
	// deviceBytes is the memory of a device without its texts, and textBytes that of an empty text.
	deviceBytes, textBytes = 640, 16
	// maxUpdateBytes bounds the devices in one update, by their memory. The others follow in the next.
	maxUpdateBytes = 1 << 20
	// staleAfter is when a device counts as silent although its core has not said so, since that update
	// may have been lost.
	staleAfter = 4 * feed.DeviceSyncInterval
)

// update is what a core broadcasts about the devices that it was the last to hear.
type update struct {
	// Number counts the sender's updates, from 1.
	Number uint64 `json:"number"`
	// Devices are those that it has heard, or whose state has changed, since its previous update.
	Devices []kv.ReadReplica `json:"devices,omitempty"`
}

// deviceList is what one core knows about the devices of all cores. It does no I/O, and is not safe for
// concurrent use.
type deviceList struct {
	devices map[run]*device
	senders map[string]sender // by incarnation
	// numSent is the number of this core's last update.
	numSent uint64
	// hasGap is set if an update has been missed, and needsPruning if a device has come or gone.
	hasGap, needsPruning bool
	// forgetAfter is Config.ForgetAfter, and oldest when the device that has been silent the longest was heard.
	forgetAfter time.Duration
	oldest      time.Time
	// peak is the highest length of devices since it was made.
	peak int
}

// run identifies a device from its start to its exit. Its ID cannot, because that is empty at first.
type run struct {
	user, name string
	started    int64
}

func runOf(r *kv.ReadReplica) run { return run{r.User, r.Name, r.Started.UnixNano()} }

type device struct {
	kv.ReadReplica

	// heardAt is by this core's clock.
	heardAt time.Time
	// from is the incarnation of the core that has heard it, or empty for this one.
	from     string
	isUnsent bool
}

// sender is the last update of another core.
type sender struct {
	number     uint64
	receivedAt time.Time
}

func newDeviceList(forgetAfter time.Duration) deviceList {
	return deviceList{forgetAfter: forgetAfter, devices: map[run]*device{}, senders: map[string]sender{}}
}

// noteOwn records what this core's publisher says about a device.
func (l *deviceList) noteOwn(r kv.ReadReplica) { l.note(r, r.Device.LastHeard, "") }

// receive applies another core's update.
func (l *deviceList) receive(from string, u update, now time.Time) {
	l.hasGap = l.hasGap || u.Number != l.senders[from].number+1
	l.senders[from] = sender{u.Number, now}
	for _, r := range u.Devices {
		if r.Device != nil {
			l.note(r, now.Add(-r.Silence), from)
		}
	}
}

// note keeps the latest news of a run. A feed that the device has left may stay open for a while.
func (l *deviceList) note(r kv.ReadReplica, heardAt time.Time, from string) {
	key := runOf(&r)
	old := l.devices[key]
	if old == nil {
		old = &device{}
		l.devices[key] = old
	} else {
		isRepeated := from == "" && old.from == "" && heardAt.Equal(old.heardAt) && r.State == old.State && slices.Equal(r.Tables, old.Tables)
		if isRepeated || heardAt.Before(old.heardAt) && (from == "" || from != old.from) {
			return
		}
		if r.Device.Pending == nil { // it has connected again, and not synced yet
			r.Device = old.Device
		}
	}
	l.needsPruning = l.needsPruning || old.Device == nil || r.State != old.State || r.Device.ID != old.Device.ID
	*old = device{ReadReplica: r, heardAt: heardAt, from: from, isUnsent: from == ""}
}

// resendAll makes the next updates have all devices that this core was the last to hear.
func (l *deviceList) resendAll() {
	for _, d := range l.devices {
		d.isUnsent = d.from == ""
	}
}

// nextUpdate returns this core's update. There is none unless it was the last to hear some device.
func (l *deviceList) nextUpdate(now time.Time) (u update, ok bool) {
	room := maxUpdateBytes
	for _, d := range l.devices {
		if ok = ok || d.from == ""; d.isUnsent && room > 0 {
			room, d.isUnsent = room-d.size(), false
			u.Devices = append(u.Devices, l.describe(d, now))
		}
	}
	if ok {
		l.numSent++
	}
	u.Number = l.numSent
	return u, ok
}

// prune forgets the cores that have stopped, earlier runs of devices, those that have stayed away, and whatever exceeds the bound.
func (l *deviceList) prune(now time.Time) {
	numSenders := len(l.senders)
	maps.DeleteFunc(l.senders, func(_ string, s sender) bool { return now.Sub(s.receivedAt) > reportLifetime })
	if !l.needsPruning && len(l.senders) == numSenders && (len(l.devices) == 0 || now.Sub(l.oldest) <= l.forgetAfter) {
		return
	}
	l.needsPruning, l.peak = false, max(l.peak, len(l.devices))
	latestFirst := slices.SortedFunc(maps.Values(l.devices), func(a, b *device) int { return b.heardAt.Compare(a.heardAt) })
	room, hasID, hasName := maxDeviceBytes, make(map[[2]string]bool, len(latestFirst)), make(map[[2]string]bool, len(latestFirst))
	numOfUser := map[string]int{}
	for _, d := range latestFirst {
		id, name := [2]string{d.User, d.Device.ID}, [2]string{d.User, d.Name}
		hasLaterRun := d.Device.ID != "" && hasID[id] || d.Device.ID == "" && hasName[name]
		isOneTooMany := caller.IsEndUser(d.User) && numOfUser[d.User] >= maxDevicesOfEndUser
		mayBeForgotten := hasLaterRun || isOneTooMany || now.Sub(d.heardAt) > l.forgetAfter
		isGone := mayBeForgotten && l.stateOf(d, now) == kv.ReadReplicaOffline
		if isGone || room < d.size() {
			delete(l.devices, runOf(&d.ReadReplica))
			continue
		}
		room, hasID[id], hasName[name], l.oldest = room-d.size(), true, true, d.heardAt
		numOfUser[d.User]++
	}
	if len(l.devices) < l.peak/4 { // a map does not shrink
		l.devices, l.peak = maps.Collect(maps.All(l.devices)), len(l.devices)
	}
}

// all describes the devices, in no particular order.
func (l *deviceList) all(now time.Time) []kv.ReadReplica {
	l.prune(now)
	var all []kv.ReadReplica
	for _, d := range l.devices {
		all = append(all, l.describe(d, now))
	}
	return all
}

// describe returns a copy that shares nothing with the device.
func (l *deviceList) describe(d *device, now time.Time) kv.ReadReplica {
	r, info := d.ReadReplica, *d.Device
	if info.LastHeard = d.heardAt.UTC(); info.Pending != nil {
		info.Pending = new(*info.Pending)
	}
	r.State, r.Silence, r.Tables, r.Device = l.stateOf(d, now), now.Sub(d.heardAt), slices.Clone(d.Tables), &info
	return r
}

func (l *deviceList) stateOf(d *device, now time.Time) kv.ReadReplicaState {
	_, isReporting := l.senders[d.from]
	switch {
	case d.from != "" && !isReporting:
		return kv.ReadReplicaOffline
	case d.State != kv.ReadReplicaOffline && now.Sub(d.heardAt) > staleAfter:
		return kv.ReadReplicaSilent
	}
	return d.State
}

func (d *device) size() int {
	n := deviceBytes + len(d.Name) + len(d.User) + len(d.Core) + len(d.Device.ID) + len(d.LastFullCopy.Table)
	for _, name := range d.Tables {
		n += textBytes + len(name)
	}
	return n
}
