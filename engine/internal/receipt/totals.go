package receipt

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sort"
	"sync"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// Totals adds up the receipts of a node, so that no report has to visit every device. A device's receipts are spread
// over the stores of several partitions, each under a lock of its own. So the stores only note which senders have
// changed, and [Totals.Update] counts those again. Only UserExceeds is safe for concurrent use.
type Totals struct {
	tables  map[string]*TableTotals
	devices shrinkingMap[Sender, *Device]
	// byID and byTime have the same devices.
	byID, byTime ordered.Tree[*Device]
	// bytesOfUser adds up Share.OwnBytes, and largeUsers has the sums that are above smallUserBytes.
	bytesOfUser shrinkingMap[string, int64]
	largeUsers  sync.Map
}

// LargeUserBytes is the memory of a user's receipts above which an end user's devices must deliver their writes in order.
// Twenty devices that each keep the receipts of a full push take about a third of it.
const LargeUserBytes = 4 << 20

// smallUserBytes is what the receipts of any user may take, however short memory is.
const smallUserBytes = 64 << 10

// TableTotals adds up the receipts of one table.
type TableTotals struct {
	Name string
	// Bytes is the approximate memory of all receipts. LaggingBytes of them are below their watermarks.
	Bytes, LaggingBytes int64

	// bySize has the share of each device, and lagging those with receipts below their watermarks.
	bySize, lagging ordered.Tree[*Share]
}

// Device describes the receipts of one sender.
type Device struct {
	Sender

	// LastTime is the latest among the shares.
	LastTime int64
	shares   []*Share
}

// Share describes the receipts of one sender in one table.
type Share struct {
	Device *Device
	table  *TableTotals
	// BelowWatermark of the Count receipts wait only for members that lack the watermark.
	Count, BelowWatermark int
	Bytes                 int64
	// LastTime is the latest Receipt.Time.
	LastTime int64
	// Partition and Carrier locate a receipt with the sender's watermark.
	Partition int
	Carrier   clock.Dot

	watermark uint64
}

// NewTotals returns the totals of a node without receipts.
func NewTotals() *Totals {
	return &Totals{
		tables: map[string]*TableTotals{},
		byID:   ordered.NewTree(func(a, b *Device) bool { return a.compare(b.Sender) < 0 }),
		byTime: ordered.NewTree(func(a, b *Device) bool { return cmp.Or(cmp.Compare(a.LastTime, b.LastTime), a.compare(b.Sender)) < 0 }),
	}
}

// Update counts what has changed in a table. eachStore must call its argument with the store of each partition, in
// order, and with that locked for writing.
func (t *Totals) Update(name string, eachStore func(func(partition int, s *Store))) {
	shares, hasNewStore := map[Sender]*Share{}, false
	eachStore(func(_ int, s *Store) {
		changed := s.changed
		if s.counter != t { // it has been loaded, for example, and may lack senders that its predecessor had
			hasNewStore, changed = true, nil
			for from := range s.senders.entries {
				shares[from] = &Share{}
			}
		}
		for from := range changed {
			shares[from] = &Share{}
		}
		s.counter, s.changed = t, nil
	})
	if table := t.tables[name]; table != nil && hasNewStore {
		ordered.Scan(table.bySize, func(old *Share) bool {
			shares[old.Device.Sender] = &Share{}
			return true
		})
	}
	if delete(shares, Sender{User: HorizonUser}); len(shares) == 0 {
		return
	}
	eachStore(func(partition int, s *Store) { s.addTo(shares, partition) })
	eachStore(func(_ int, s *Store) { s.countBelowWatermarks(shares) })
	for from, share := range shares {
		t.replace(name, from, share)
	}
}

// noteChange notes a sender for Totals.Update.
func (s *Store) noteChange(from Sender) {
	if s.counter == nil {
		return
	}
	if s.changed == nil {
		s.changed = map[Sender]struct{}{}
	}
	s.changed[from] = struct{}{}
}

func (s *Store) addTo(shares map[Sender]*Share, partition int) {
	for from, share := range shares {
		q := s.senders.get(from)
		if q == nil {
			continue
		}
		share.Count += len(q.receipts)
		share.Bytes += q.bytes + sequenceBytes
		share.LastTime = max(share.LastTime, q.lastTime)
		if q.watermark >= share.watermark {
			share.watermark, share.Partition, share.Carrier = q.watermark, partition, q.receipts[len(q.receipts)-1].Carrier
		}
	}
}

func (s *Store) countBelowWatermarks(shares map[Sender]*Share) {
	for from, share := range shares {
		if share.Count < 2 { // a receipt is never below its own watermark
			continue
		}
		if q := s.senders.get(from); q != nil {
			share.BelowWatermark += q.countBelow(share.watermark)
		}
	}
}

// KeepTables forgets all other tables.
func (t *Totals) KeepTables(exists func(name string) bool) {
	for name, table := range t.tables {
		if exists(name) {
			continue
		}
		for _, share := range table.bySize.Items() {
			t.replace(name, share.Device.Sender, &Share{})
		}
	}
}

// replace sets the share of a sender in a table, or removes it if that has no receipts.
func (t *Totals) replace(name string, from Sender, share *Share) {
	d, table := cmp.Or(t.devices.get(from), &Device{Sender: from}), t.tables[name]
	if table == nil {
		table = newTableTotals(name)
		t.tables[name] = table
	}
	t.byTime.Delete(d)
	if i := slices.IndexFunc(d.shares, func(old *Share) bool { return old.table == table }); i >= 0 {
		table.remove(d.shares[i])
		t.addToUser(from.User, -d.shares[i].OwnBytes())
		d.shares = slices.Delete(d.shares, i, i+1)
	}
	if share.Count > 0 {
		share.Device, share.table = d, table
		table.add(share)
		t.addToUser(from.User, share.OwnBytes())
		d.shares = append(d.shares, share)
	}
	t.classify(from.User)
	if table.NumDevices() == 0 {
		delete(t.tables, name)
	}
	if len(d.shares) == 0 {
		t.devices.remove(from)
		t.byID.Delete(d)
		return
	}
	d.LastTime = slices.MaxFunc(d.shares, func(a, b *Share) int { return cmp.Compare(a.LastTime, b.LastTime) }).LastTime
	t.devices.set(from, d)
	t.byID.Set(d)
	t.byTime.Set(d)
}

func (t *Totals) addToUser(user string, bytes int64) {
	if sum := t.bytesOfUser.get(user) + bytes; sum == 0 {
		t.bytesOfUser.remove(user)
	} else {
		t.bytesOfUser.set(user, sum)
	}
}

func (t *Totals) classify(user string) {
	if bytes := t.bytesOfUser.get(user); bytes > smallUserBytes {
		t.largeUsers.Store(user, bytes)
	} else {
		t.largeUsers.Delete(user)
	}
}

// UserExceeds reports whether the receipts of all the user's devices take more than limit, and than smallUserBytes.
func (t *Totals) UserExceeds(user string, limit int64) bool {
	stored, _ := t.largeUsers.Load(user)
	bytes, _ := stored.(int64)
	return bytes > limit
}

// Tables returns those that have receipts, sorted by name.
func (t *Totals) Tables() []*TableTotals {
	return slices.SortedFunc(maps.Values(t.tables), func(a, b *TableTotals) int { return cmp.Compare(a.Name, b.Name) })
}

// NumDevices counts the senders that have receipts in any table.
func (t *Totals) NumDevices() int { return t.byID.Len() }

// NumWrittenBefore counts the devices whose LastTime is below a time.
func (t *Totals) NumWrittenBefore(unixMilli int64) int {
	return sort.Search(t.byTime.Len(), func(i int) bool {
		d, _ := t.byTime.GetAt(i)
		return d.LastTime >= unixMilli
	})
}

// Device returns nil if the sender has no receipts.
func (t *Totals) Device(from Sender) *Device { return t.devices.get(from) }

// DevicesFrom yields the devices by ID and user, from an ID on.
func (t *Totals) DevicesFrom(id [16]byte) iter.Seq[*Device] {
	return func(yield func(*Device) bool) { ordered.Ascend(t.byID, &Device{Device: id}, yield) }
}

// Count returns the number of the device's receipts in all tables.
func (d *Device) Count() (n int) {
	for _, share := range d.shares {
		n += share.Count
	}
	return n
}

func newTableTotals(name string) *TableTotals {
	bySize := func(a, b *Share) bool {
		return cmp.Or(cmp.Compare(b.OwnBytes(), a.OwnBytes()), a.Device.compare(b.Device.Sender)) < 0
	}
	return &TableTotals{Name: name, bySize: ordered.NewTree(bySize), lagging: ordered.NewTree(bySize)}
}

func (t *TableTotals) add(s *Share) {
	t.Bytes, t.LaggingBytes = t.Bytes+s.Bytes, t.LaggingBytes+s.laggingBytes()
	if t.bySize.Set(s); s.BelowWatermark > 0 {
		t.lagging.Set(s)
	}
}

func (t *TableTotals) remove(s *Share) {
	t.Bytes, t.LaggingBytes = t.Bytes-s.Bytes, t.LaggingBytes-s.laggingBytes()
	t.bySize.Delete(s)
	t.lagging.Delete(s)
}

// NumDevices counts the senders that have receipts in the table.
func (t *TableTotals) NumDevices() int { return t.bySize.Len() }

// Largest returns the share with the most OwnBytes.
func (t *TableTotals) Largest() *Share {
	s, _ := t.bySize.Min() // a table is listed only while it has a share
	return s
}

// Shares yields the share of each device.
func (t *TableTotals) Shares() iter.Seq[*Share] { return ordered.All(t.bySize) }

// Lagging yields the shares that have receipts below their watermarks.
func (t *TableTotals) Lagging() iter.Seq[*Share] { return ordered.All(t.lagging) }

// OwnBytes returns the memory of the receipts that are not below the watermark.
func (s *Share) OwnBytes() int64 { return s.Bytes - s.laggingBytes() }

func (s *Share) laggingBytes() int64 { return s.Bytes * int64(s.BelowWatermark) / int64(s.Count) }
