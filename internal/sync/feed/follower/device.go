package follower

// A device is a replica that keeps its copy on disk, and shows its own pending writes over it. The
// machine follows the feed as for any replica, and three parts stand between its state and the readers:
//
//   - The saver (save.go) turns what has changed into one commit. Readers get a state only once it is
//     stored, so a restart never takes them back. While the disk fails they keep the last stored one,
//     and the changes accumulate for the next attempt.
//   - An overlay (overlay.go) is a second tree of a table, with the pending writes in it. It is updated
//     key by key, so reads need no merging, and no step visits all pending writes.
//   - Deliveries (deliveries.go) are named in syncs until the published copy has them. The commit that
//     stores that copy records them, and then they leave the overlay.
//
// An unfinished catch-up is stored too, and outlives its connection. Only a comparison continues it
// (compare.go). The choice of cores and the timeouts suit a slow link (device_cores.go). Large entries
// are fetched beside the feed (awaited.go, download.go).

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// device is the part of a Machine that only a device has.
type device struct {
	saver      saver
	deliveries deliveries
	overlays   map[string]*overlay
	// touched says, by table, what may have changed since the last snapshot.
	touched map[string]*touchedKeys
	// unfinished has the drafts whose catch-up has begun and is not published, even after their connection.
	unfinished map[string]*draft
	// downloads has one for each lane, or nil.
	downloads [numLanes]*download

	// hidden is nil unless the storage has another user's copy, and no core has yet been allowed to replace that.
	hidden *hiddenCopy
	// ignored names the cores that had none of the tables.
	ignored map[string]bool
	// attempts has the last failure at each address since the device had a core.
	attempts map[string]failedAttempt
	// retryAddr is the address to connect to next without a search, if any.
	retryAddr  string
	numWaiters int
}

type keySet = map[string]struct{}

// touchedKeys is a Change that is being collected.
type touchedKeys struct {
	keys       keySet
	isReplaced bool
}

func newDevice() *device {
	return &device{
		saver: newSaver(), deliveries: newDeliveries(), overlays: map[string]*overlay{}, touched: map[string]*touchedKeys{},
		unfinished: map[string]*draft{}, ignored: map[string]bool{}, attempts: map[string]failedAttempt{},
	}
}

func (d *device) touch(table string) *touchedKeys {
	if d.touched[table] == nil {
		d.touched[table] = &touchedKeys{keys: keySet{}}
	}
	return d.touched[table]
}

// present turns the machine's state into what readers see: the stored tables, with the pending writes
// over them. It returns what has changed since the last call.
func (d *device) present(s *Snapshot) (changes []Change) {
	stored := &d.saver.stored
	s.tables, s.position, s.strongClock = stored.tables, stored.position, stored.strongClock
	s.answered, s.numAnnounced, s.hasStarted = stored.answered, stored.numAnnounced, stored.hasStarted
	s.confirmed, s.storageError = slices.Clip(d.deliveries.confirmed), d.saver.err
	if s.problem == nil {
		s.problem = s.storageError
	}
	s.copies = stored.tables
	if len(d.overlays) > 0 {
		s.tables = maps.Clone(s.tables)
	}
	for name, o := range d.overlays {
		if shown := o.show(s.tables[name], d.touched[name]); shown != nil {
			s.tables[name] = shown
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.touched)) {
		c := Change{Table: name, IsReplaced: d.touched[name].isReplaced}
		if !c.IsReplaced {
			c.Keys = slices.Sorted(maps.Keys(d.touched[name].keys))
		}
		changes = append(changes, c)
	}
	clear(d.touched)
	return changes
}

// completeRequest adds a device's part to the request for a feed.
func (m *Machine) completeRequest(r *feed.Request) {
	d := m.device
	r.IsDevice, r.FetchesLarge = true, true
	for i, c := range r.Copies {
		r.Copies[i].MustCompare = d.unfinished[c.Table].isWorthComparing()
	}
	m.requestPrefixes(r)
	d.deliveries.restart()
}

// completeSync adds a device's part to a sync, and returns how much longer than usual it may take.
func (m *Machine) completeSync(r *feed.Sync) (extra time.Duration) {
	c := m.conn
	r.Report.Pending = new(kv.PendingSummary)
	if report := m.cfg.Device.Report; report != nil {
		r.Report.DeviceID, *r.Report.Pending = report()
	}
	r.Deliveries, r.Sums, c.sums = m.device.deliveries.name(c.canConfirm), c.sums, nil
	if r.Sums == nil {
		return 0
	}
	return time.Duration(len(r.Sums.Buckets)) * timePerSum
}

// Shown returns what a device shows for a key, however stale its copy is. hasCopy is false if it cannot
// read the table. The entry of a pending delete has Deleted, Pending and its Context.
func (s *Snapshot) Shown(table, key string, now time.Duration) (_ kv.Entry, hasCopy bool) {
	return s.entryIn(s.tables[table], key, now)
}

// Copied is like Shown, but ignores the pending writes.
func (s *Snapshot) Copied(table, key string, now time.Duration) (_ kv.Entry, hasCopy bool) {
	return s.entryIn(s.copies[table], key, now)
}

func (s *Snapshot) entryIn(t *table, key string, now time.Duration) (_ kv.Entry, hasCopy bool) {
	if !t.hasCopy() {
		return kv.Entry{}, false
	}
	e, _ := s.readerOf(now, t).Get(key) // an absent key is not an error
	return e, true
}

// Access returns what a device's user may do with a table, as last announced. It is zero without a copy.
func (s *Snapshot) Access(table string) feed.Access {
	if t := s.tables[table]; t.hasCopy() {
		return t.access
	}
	return feed.Access{}
}

// CheckCopy returns an error if a device lacks a table because its user may not read it, or because the
// first copy is not complete.
func (s *Snapshot) CheckCopy(table string) error {
	if t := s.tables[table]; t == nil || t.status != forbidden && t.status != copying {
		return nil
	}
	_, err := s.whyMissing(table, 0)
	return err
}

// Tables lists what Table describes, ordered by name.
func (s *Snapshot) Tables() (all []feed.Table) {
	for _, name := range slices.Sorted(maps.Keys(s.tables)) {
		if t, ok := s.Table(name); ok {
			all = append(all, t)
		}
	}
	return all
}

// Confirmed lists the delivered writes that this snapshot's stored copy has, and that it no longer shows
// as pending. They stay listed, across restarts too, until Follower.Release. Do not modify the result.
func (s *Snapshot) Confirmed() []push.Delivery { return s.confirmed }

// ClusterTime returns the cluster's last reported time plus the time since, or zero if there is none.
func (s *Snapshot) ClusterTime(now time.Duration) time.Time {
	if s.eventualClock == (coreClock{}) {
		return time.Time{}
	}
	return time.UnixMicro(s.eventualClock.read(now)).UTC()
}

// noteSendTime keeps the send time of a section, if it has one.
func (m *Machine) noteSendTime(s *feed.Section) {
	if s.Access.SendTime > m.state.sendTimes[s.Table] {
		next := map[string]int64{}
		maps.Copy(next, m.state.sendTimes) // snapshots share it
		next[s.Table], m.state.sendTimes = s.Access.SendTime, next
	}
}

// SendTimes yields the send times that are stored with the copies, and those that feeds have announced since.
func (s *Snapshot) SendTimes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for name, t := range s.tables {
			if !yield(name, max(t.access.SendTime, s.sendTimes[name])) {
				return
			}
		}
	}
}
