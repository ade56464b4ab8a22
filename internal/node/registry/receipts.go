package registry

// Devices that no core has heard, as after a restart of all cores, are known from their receipts. They may be very many.

import (
	"encoding/hex"
	"math"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/kv"
)

// WithReceipts counts the receipts of the devices among replicas, which it modifies. It appends the devices
// that have receipts but were not heard. Those have no name.
func WithReceipts(replicas []kv.ReadReplica, writers push.Writers, now time.Time) []kv.ReadReplica {
	return WithReceiptsForPage(replicas, writers, now, replicapage.Place{}, math.MaxInt)
}

// WithReceiptsForPage is WithReceipts, but appends only enough devices to cut a page, and to tell if another follows.
func WithReceiptsForPage(replicas []kv.ReadReplica, writers push.Writers, now time.Time, after replicapage.Place, limit int) []kv.ReadReplica {
	isListed := map[owner]bool{}
	for _, r := range replicas {
		if r.Device != nil {
			o := owner{r.User, parseID(r.Device.ID)}
			w, hasReceipts := writers.Find(o.user, o.id)
			r.Device.Receipts, isListed[o] = w.Receipts, hasReceipts
		}
	}
	var first, last push.DeviceID
	isContinued := after.Group == replicapage.UnheardDevices
	if isContinued {
		first = parseID(after.Name)
	}
	numAdded := 0
	writers.Ascend(first, func(w push.Writer) bool {
		if isListed[owner{w.User, w.Device}] || isContinued && w.Device == first {
			return true
		}
		replicas = append(replicas, kv.ReadReplica{
			User: w.User, State: kv.ReadReplicaOffline, Tables: []string{}, Silence: max(now.Sub(w.LastWrite), 0),
			Device: &kv.DeviceInfo{ID: w.Device.String(), LastHeard: w.LastWrite, Receipts: w.Receipts},
		})
		isOfNextPage := numAdded >= limit && w.Device != last
		numAdded, last = numAdded+1, w.Device
		return !isOfNextPage
	})
	return replicas
}

type owner struct {
	user string
	id   push.DeviceID
}

// parseID returns zero for a device that has no ID yet.
func parseID(text string) (id push.DeviceID) {
	if len(text) == hex.EncodedLen(len(id)) {
		_, _ = hex.Decode(id[:], []byte(text)) // a malformed one is of no device that has written
	}
	return id
}

// Totals adds up the devices that WithReceipts would list.
type Totals struct {
	ByState map[kv.ReadReplicaState]StateTotals
	// Unheard counts, for each of the given times, the devices that have been silent for longer.
	Unheard []int
}

// StateTotals adds up the devices in one state, and the writes that they have last reported.
type StateTotals struct{ Devices, Writes, Blocked int }

// Totals adds up the devices. It visits only those that were heard, whose number is bounded. clusterTime is the clock
// of the writers.
func (r *Registry) Totals(writers push.Writers, clusterTime time.Time, silences []time.Duration) Totals {
	t := Totals{ByState: map[kv.ReadReplicaState]StateTotals{kv.ReadReplicaOffline: {Devices: writers.Len()}}}
	for _, silence := range silences {
		t.Unheard = append(t.Unheard, writers.CountBefore(clusterTime.Add(-silence)))
	}
	r.noteOwnDevices()
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.devices.prune(now)
	isCounted := make(map[owner]bool, len(r.devices.devices))
	for _, d := range r.devices.devices {
		t.add(r.devices.stateOf(d, now), 1, d.Device.Pending, now.Sub(d.heardAt), silences)
		o := owner{d.User, parseID(d.Device.ID)}
		if w, hasReceipts := writers.Find(o.user, o.id); hasReceipts && !isCounted[o] {
			isCounted[o] = true
			t.add(kv.ReadReplicaOffline, -1, nil, clusterTime.Sub(w.LastWrite), silences)
		}
	}
	return t
}

// IsEmpty reports whether there are no devices.
func (t *Totals) IsEmpty() bool {
	for _, sum := range t.ByState {
		if sum.Devices > 0 {
			return false
		}
	}
	return true
}

// add counts a device n times.
func (t *Totals) add(state kv.ReadReplicaState, n int, pending *kv.PendingSummary, silence time.Duration, silences []time.Duration) {
	sum := t.ByState[state]
	if sum.Devices += n; pending != nil {
		sum.Writes, sum.Blocked = sum.Writes+pending.Writes, sum.Blocked+pending.Blocked
	}
	t.ByState[state] = sum
	for i, limit := range silences {
		if silence > limit {
			t.Unheard[i] += n
		}
	}
}
