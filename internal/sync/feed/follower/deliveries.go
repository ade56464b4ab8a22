package follower

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// maxDeliveryBytes roughly limits the deliveries of one sync.
	maxDeliveryBytes = 32 << 10
	// minAskDelay is how long a device first waits to name a delivery again. It doubles each time.
	minAskDelay = time.Second
)

// deliveries tracks the delivered writes that a device shows. Each moves from unnamed to named, and from
// there to either again and unnamed, or to unsaved and confirmed.
type deliveries struct {
	// isAwaited has those that are shown or asked about, and not in unsaved.
	// The next three lists may also have others.
	isAwaited map[push.Delivery]bool
	unnamed   map[string][]push.Delivery // by table
	// named went with the outstanding sync.
	named []push.Delivery
	// again were not confirmed, and are named again from againAt on.
	again             []push.Delivery
	againAt, askDelay time.Duration
	// hadSince has the first sync at which the core had a write whose key awaits a large entry.
	hadSince map[push.Delivery]uint64

	// unsaved are in the machine's copy, and confirmed in the stored one. Snapshots share confirmed.
	unsaved, confirmed []push.Delivery
	isConfirmed        map[push.Delivery]bool
	// released are no longer confirmed, but may still have records.
	released []push.Delivery
}

func newDeliveries() deliveries {
	return deliveries{
		isAwaited: map[push.Delivery]bool{}, unnamed: map[string][]push.Delivery{}, hadSince: map[push.Delivery]uint64{},
		isConfirmed: map[push.Delivery]bool{},
	}
}

// replace follows a change of what is shown for a key. Either delivery may be zero.
func (ds *deliveries) replace(old, next push.Delivery) {
	if old == next {
		return
	}
	delete(ds.hadSince, old)
	if delete(ds.isAwaited, old); next != (push.Delivery{}) {
		ds.isAwaited[next] = true
		ds.enqueue(next)
	}
}

// AskAbout makes a device ask about deliveries that it does not show, until they are confirmed.
func (m *Machine) AskAbout(all []push.Delivery) {
	ds := &m.device.deliveries
	for _, d := range all {
		if !ds.isAwaited[d] && !ds.isConfirmed[d] && !slices.Contains(ds.unsaved, d) {
			ds.replace(push.Delivery{}, d)
		}
	}
}

func (ds *deliveries) enqueue(all ...push.Delivery) {
	for _, d := range all {
		ds.unnamed[d.Table] = append(ds.unnamed[d.Table], d)
	}
}

// restart prepares to name all deliveries on a new connection.
func (ds *deliveries) restart() {
	clear(ds.unnamed)
	clear(ds.hadSince)
	ds.named, ds.again, ds.askDelay = nil, nil, 0
	ds.enqueue(slices.SortedFunc(maps.Keys(ds.isAwaited), func(a, b push.Delivery) int { return cmp.Compare(a.Key, b.Key) })...)
}

// canConfirm reports whether the answer to a sync that is sent now could confirm a write to a table.
func (c *connection) canConfirm(table string) bool {
	if d := c.drafts[table]; d != nil {
		return d.phase >= caughtUp
	}
	return c.answered.id != 0
}

// areDue reports whether deliveries wait for a sync.
func (ds *deliveries) areDue(now time.Duration, canConfirm func(table string) bool) bool {
	if len(ds.again) > 0 && now >= ds.againAt {
		ds.enqueue(ds.again...)
		ds.again = nil
	}
	for table := range ds.unnamed {
		if canConfirm(table) {
			return true
		}
	}
	return false
}

// name returns the deliveries for the next sync.
func (ds *deliveries) name(canConfirm func(table string) bool) []push.Delivery {
	ds.named = nil
	bytes := 0
	for _, table := range slices.Sorted(maps.Keys(ds.unnamed)) {
		left := ds.unnamed[table]
		for ; len(left) > 0 && canConfirm(table) && len(ds.named) < feed.MaxDeliveries && bytes < maxDeliveryBytes; left = left[1:] {
			if d := left[0]; ds.isAwaited[d] {
				ds.named, bytes = append(ds.named, d), bytes+len(d.Table)+len(d.Key)+len(d.Context)
			}
		}
		if ds.unnamed[table] = left; len(left) == 0 {
			delete(ds.unnamed, table)
		}
	}
	return ds.named
}

// confirm handles the answer to a sync, once its frame is published. had is feed.Frame.Confirmed.
func (m *Machine) confirm(now time.Duration, had []bool) error {
	ds := &m.device.deliveries
	if len(had) > len(ds.named) {
		return fmt.Errorf("%w: it confirms %d of %d writes", feed.ErrMalformed, len(had), len(ds.named))
	}
	wasWaiting := len(ds.again) > 0
	for i, d := range ds.named {
		switch {
		case !ds.isAwaited[d]:
		case m.isInCopy(d, i < len(had) && had[i]):
			delete(ds.isAwaited, d)
			delete(ds.hadSince, d)
			ds.unsaved = append(ds.unsaved, d)
		default:
			ds.again = append(ds.again, d)
		}
	}
	switch ds.named = nil; {
	case len(ds.isAwaited) == 0:
		ds.again, ds.askDelay = nil, 0
	case !wasWaiting && len(ds.again) > 0:
		ds.askDelay = wait.NextPause(ds.askDelay, minAskDelay, feed.DeviceSyncInterval)
		ds.againAt = now + ds.askDelay
	}
	return nil
}

// isInCopy reports whether the published copy has a write that the answered sync named, or never will.
func (m *Machine) isInCopy(d push.Delivery, coreHadIt bool) bool {
	t := m.state.tables[d.Table]
	switch {
	case !t.hasCopy():
		return t == nil || t.status != copying
	case t.fed.sync != m.conn.answered.id: // the write may be only in a draft
		return false
	}
	a := t.rows.get(d.Key).note()
	if a == nil || !coreHadIt {
		return coreHadIt
	}
	// The key may never stop changing. It is enough that it shows an entry that was fetched after the write.
	hadSince := m.device.deliveries.hadSince
	hadSince[d] = cmp.Or(hadSince[d], t.fed.sync)
	return a.shown.sync >= hadSince[d]
}

// showConfirmed removes the writes that the last commit has recorded from the overlays.
func (d *device) showConfirmed() {
	ds := &d.deliveries
	for _, delivery := range ds.unsaved {
		if p := d.pendingAt(delivery.Table, delivery.Key); p.delivered() == delivery {
			d.setPending(delivery.Table, delivery.Key, p.confirmed())
		}
		ds.addConfirmed(delivery)
	}
	ds.unsaved, ds.released = nil, nil
}

func (ds *deliveries) addConfirmed(d push.Delivery) {
	if !ds.isConfirmed[d] {
		ds.isConfirmed[d], ds.confirmed = true, append(ds.confirmed, d)
	}
}

// Release removes deliveries from Snapshot.Confirmed. Their records go with the next commit, so a restart
// may list them again.
func (m *Machine) Release(all []push.Delivery) {
	ds := &m.device.deliveries
	for _, d := range all {
		if ds.isConfirmed[d] {
			delete(ds.isConfirmed, d)
			ds.released, m.isChanged = append(ds.released, d), true
		}
	}
	ds.confirmed = slices.DeleteFunc(slices.Clone(ds.confirmed), func(d push.Delivery) bool { return !ds.isConfirmed[d] })
}
