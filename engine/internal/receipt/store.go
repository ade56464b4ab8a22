package receipt

import (
	"iter"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// Store holds the receipts of one partition. The zero Store is ready to use. Methods that do not
// change it may run concurrently.
type Store struct {
	keys    ordered.Tree[*Stored] // nil until the first receipt
	senders shrinkingMap[Sender, *sequence]
	// devices lists the sequences of each device ID. There are several if its user has changed.
	devices  shrinkingMap[[16]byte, []*sequence]
	carriers map[clock.Actor]int // number of receipts by the actor of their carrier
	// due has the senders whose receipts may have become needless.
	due shrinkingMap[Sender, struct{}]
	// expiring has the sequences in which every receipt has a send time.
	expiring ordered.Tree[*sequence]
	// sharedHorizon is the highest horizon that all members are known to have.
	sharedHorizon int64
	// changed has the senders whose receipts have changed since counter has last counted them.
	changed map[Sender]struct{}
	counter *Totals
	// dirty has the receipts that have changed since TakeChanges, with nil for a removed one.
	dirty      map[clock.Dot]*Stored
	isTracking bool
	bytes      int64
}

// sequence holds the receipts of one sender.
type sequence struct {
	from     Sender
	receipts []*Stored      // sorted by byNumber, and never empty
	keys     map[string]int // number of receipts by key
	// numSpared is the surplus after the last Compact, or the lowest since.
	numSpared int
	watermark uint64
	lastTime  int64
	bytes     int64
	// sendTime is the highest so far, and numUndated counts the receipts without one.
	sendTime   int64
	numUndated int
}

// The memory of a receipt and of a sequence, with their shares of the indexes but without names.
const (
	storedBytes   = 216
	sequenceBytes = 800
)

// StoredBytes is the memory of a receipt without its key.
const StoredBytes = storedBytes

func (r *Stored) size() int64 { return storedBytes + int64(len(r.Key.Name)) }

// IsEmpty reports whether there are no receipts.
func (s *Store) IsEmpty() bool { return len(s.senders.entries) == 0 }

// Bytes returns the approximate memory of the receipts.
func (s *Store) Bytes() int64 { return s.bytes }

// Has reports whether the sender has any receipt.
func (s *Store) Has(from Sender) bool { return s.senders.get(from) != nil }

// Mark returns the highest watermark in the sender's receipts, or 0.
func (s *Store) Mark(from Sender) uint64 {
	if q := s.senders.get(from); q != nil {
		return q.watermark
	}
	return 0
}

// Find returns a receipt of the key with the device ID and the number of wanted. It prefers one that also
// has its ID. Another user's receipt counts only then, so it cannot stand in the way of a different write.
func (s *Store) Find(key string, wanted *Receipt) (found Receipt, ok bool) {
	for _, q := range s.devices.get(wanted.Device) {
		for _, r := range q.receipts[q.countBelow(wanted.Number):] {
			if r.Number != wanted.Number {
				break
			}
			switch {
			case r.Key.Name != key:
			case r.ID == wanted.ID:
				return r.Receipt, true
			case r.User == wanted.User:
				found, ok = r.Receipt, true
			}
		}
	}
	return found, ok
}

// HasLater reports whether the key has a receipt with the sender of wanted and a higher number.
func (s *Store) HasLater(key string, wanted *Receipt) bool {
	q := s.senders.get(wanted.Sender)
	isLater := func(r *Stored) bool { return r.Number > wanted.Number && r.Key.Name == key }
	return q != nil && q.keys[key] > 0 && slices.ContainsFunc(q.receipts[q.countBelow(wanted.Number):], isLater)
}

// IsLatest reports whether a write has a receipt, and is the last of its device to that key.
func (s *Store) IsLatest(key Key, write clock.Dot) bool {
	return slices.ContainsFunc(s.AppendCarriedBy(nil, key, write), func(r Receipt) bool { return !s.HasLater(key.Name, &r) })
}

// MayBeKept reports whether a write has a receipt that is not below its device's watermark.
func (s *Store) MayBeKept(key Key, write clock.Dot) bool {
	return slices.ContainsFunc(s.AppendCarriedBy(nil, key, write), func(r Receipt) bool { return r.Number >= s.Mark(r.Sender) })
}

// HasNumber reports whether the sender has the receipt of a write with this number, for any key.
func (s *Store) HasNumber(from Sender, number uint64) bool {
	q := s.senders.get(from)
	if q == nil {
		return false
	}
	for _, r := range q.receipts[q.countBelow(number):] {
		if !IsWatermark(r.Receipt) {
			return r.Number == number
		}
	}
	return false
}

// maxHeldKeys is the number of keys in which one undelivered write may hold back receipts.
const maxHeldKeys = 2048

// IsFull reports whether a write must wait, because it would add a key to too many that its sender has
// written since its oldest undelivered write. That write itself never waits.
func (s *Store) IsFull(key string, wanted *Receipt) bool {
	q := s.senders.get(wanted.Sender)
	return q != nil && wanted.Number > wanted.Mark && q.keys[key] == 0 &&
		min(len(q.keys), len(q.receipts)-q.countBelow(wanted.Mark)) >= maxHeldKeys
}

func (q *sequence) countBelow(number uint64) int {
	n, _ := slices.BinarySearchFunc(q.receipts, &Receipt{Number: number}, byNumber)
	return n
}

// Add stores a receipt, or gives an existing one its newer carrier.
func (s *Store) Add(key Key, r Receipt) {
	if s.keys == nil {
		s.keys = ordered.NewTree(byKey)
		s.expiring, s.carriers = ordered.NewTree(bySendTime), map[clock.Actor]int{}
	}
	q := s.senders.get(r.Sender)
	if q == nil {
		q = &sequence{from: r.Sender, keys: map[string]int{}}
		s.devices.set(r.Device, append(s.devices.get(r.Device), q))
		s.senders.set(r.Sender, q)
		s.bytes += sequenceBytes
	}
	r.User = q.from.User // so that they share its memory
	s.expiring.Delete(q)
	defer s.noteExpiry(q)
	switch at, isHeld := slices.BinarySearchFunc(q.receipts, &r, byNumber); {
	case !isHeld:
		q.receipts = slices.Insert(q.receipts, at, s.enter(q, key, r))
	case r.supersedes(&q.receipts[at].Receipt):
		s.leave(q, q.receipts[at])
		q.receipts[at] = s.enter(q, key, r)
	}
}

// noteExpiry adds a sequence to s.expiring if it belongs there.
func (s *Store) noteExpiry(q *sequence) {
	if len(q.receipts) > 0 && q.numUndated == 0 {
		s.expiring.Set(q)
	}
}

// enter adds a receipt to everything but q.receipts.
func (s *Store) enter(q *sequence, key Key, r Receipt) *Stored {
	stored := &Stored{Receipt: r, Key: key}
	s.keys.Set(stored)
	q.keys[key.Name]++
	s.carriers[r.Carrier.Actor]++
	if !r.IsHorizon() { // that of one partition must not replace that of another
		s.due.set(r.Sender, struct{}{})
	}
	if r.SendTime == 0 {
		q.numUndated++
	}
	q.watermark, q.lastTime, q.sendTime = max(q.watermark, r.Mark), max(q.lastTime, r.Time), max(q.sendTime, r.SendTime)
	s.noteChange(r.Sender)
	q.bytes, s.bytes = q.bytes+stored.size(), s.bytes+stored.size()
	s.markDirty(r.Dot, stored)
	return stored
}

// leave removes a receipt from everything but q.receipts.
func (s *Store) leave(q *sequence, r *Stored) {
	s.keys.Delete(r)
	if q.keys[r.Key.Name]--; q.keys[r.Key.Name] == 0 {
		delete(q.keys, r.Key.Name)
	}
	if s.carriers[r.Carrier.Actor]--; s.carriers[r.Carrier.Actor] == 0 {
		delete(s.carriers, r.Carrier.Actor)
	}
	if r.SendTime == 0 {
		q.numUndated--
	}
	s.noteChange(r.Sender)
	q.bytes, s.bytes = q.bytes-r.size(), s.bytes-r.size()
	s.markDirty(r.Dot, nil)
}

// drop removes the receipts of a sender for which goes is true.
func (s *Store) drop(from Sender, goes func(*Stored) bool) {
	q := s.senders.get(from)
	s.expiring.Delete(q)
	defer s.noteExpiry(q)
	q.receipts = slices.DeleteFunc(q.receipts, func(r *Stored) bool {
		if !goes(r) {
			return false
		}
		s.leave(q, r)
		return true
	})
	switch {
	case len(q.receipts) == 0:
		s.senders.remove(from)
		s.due.remove(from)
		s.devices.set(from.Device, slices.DeleteFunc(s.devices.get(from.Device), func(o *sequence) bool { return o == q }))
		if len(s.devices.get(from.Device)) == 0 {
			s.devices.remove(from.Device)
		}
		s.bytes -= sequenceBytes
	case cap(q.receipts) > 4*len(q.receipts):
		q.receipts, q.keys = slices.Clone(q.receipts), maps.Collect(maps.All(q.keys)) // a map does not shrink
	}
}

// From yields the receipts in the order of their keys' hashes, from the given hash on. The store must
// not be changed meanwhile.
func (s *Store) From(hash uint64) iter.Seq[*Stored] { return s.ascend(&Stored{Key: Key{Hash: hash}}) }

func (s *Store) ascend(from *Stored) iter.Seq[*Stored] {
	return func(yield func(*Stored) bool) {
		if s.keys != nil {
			ordered.Ascend(s.keys, from, yield)
		}
	}
}

// AppendCarriedBy appends the receipts of a key that have this carrier.
func (s *Store) AppendCarriedBy(out []Receipt, key Key, carrier clock.Dot) []Receipt {
	for r := range s.ascend(&Stored{Key: key, Carrier: carrier}) {
		if r.Key != key || r.Carrier != carrier {
			break
		}
		out = append(out, r.Receipt)
	}
	return out
}

// Before yields the receipts of a key whose carriers are earlier dots of d's actor, newest first.
func (s *Store) Before(key Key, d clock.Dot, yield func(*Receipt) bool) {
	if s.HasCarrierBy(d.Actor) {
		ordered.Descend(s.keys, &Stored{Key: key, Carrier: d}, func(r *Stored) bool {
			return r.Key == key && r.Carrier.Actor == d.Actor && yield(&r.Receipt)
		})
	}
}

// AppendWhere appends the receipts of a key for whose carriers is returns true.
func (s *Store) AppendWhere(out []Receipt, key Key, is func(carrier clock.Dot) bool) []Receipt {
	for r := range s.ascend(&Stored{Key: key}) {
		if r.Key != key {
			break
		}
		if is(r.Carrier) {
			out = append(out, r.Receipt)
		}
	}
	return out
}

// HasCarrierBy reports whether the carrier of any receipt is a dot of the actor.
func (s *Store) HasCarrierBy(a clock.Actor) bool { return s.carriers[a] > 0 }

// KeysWhere returns the keys that have a receipt for whose carrier is returns true.
func (s *Store) KeysWhere(is func(carrier clock.Dot) bool) (keys []string) {
	for r := range s.From(0) {
		if is(r.Carrier) {
			keys = append(keys, r.Key.Name)
		}
	}
	return slices.Compact(keys)
}

// Move gives a new carrier to the receipts of a key whose carriers are abandoned.
func (s *Store) Move(key Key, isAbandoned func(carrier clock.Dot) bool, to clock.Dot) {
	for _, r := range s.AppendWhere(nil, key, isAbandoned) {
		r.Carrier, r.Generation = to, r.Generation+1
		s.Add(key, r)
	}
}

// RenameCarriers gives the lost carriers to another actor.
func (s *Store) RenameCarriers(isLost func(carrier clock.Dot) bool, to clock.Actor) {
	var lost []Stored
	for r := range s.From(0) {
		if isLost(r.Carrier) {
			lost = append(lost, *r)
		}
	}
	for _, r := range lost {
		r.Carrier.Actor, r.Generation = to, r.Generation+1
		s.Add(r.Key, r.Receipt)
	}
}

// Retire drops the receipts whose carriers belong to an actor that has left the clocks. Only a member
// that missed the agreement on that still has any. It has since received the new carriers of those that
// the others have not dropped.
func (s *Store) Retire(a clock.Actor) {
	if !s.HasCarrierBy(a) {
		return
	}
	for _, from := range slices.Collect(maps.Keys(s.senders.entries)) {
		s.drop(from, func(r *Stored) bool { return r.Carrier.Actor == a })
	}
}

// Rename fills an empty store with the receipts of another, in which every actor is replaced by
// rename(actor).
func (s *Store) Rename(from *Store, rename func(clock.Actor) clock.Actor) {
	for was := range from.From(0) {
		r := was.Receipt
		r.Dot.Actor, r.Carrier.Actor = rename(r.Dot.Actor), rename(r.Carrier.Actor)
		s.Add(was.Key, r)
	}
}

// Change is a receipt that must be written to disk or, if Stored is nil, removed from it.
type Change struct {
	Dot    clock.Dot
	Stored *Stored
}

// TrackChanges starts or stops the tracking of changes. With all, every existing receipt counts as
// changed.
func (s *Store) TrackChanges(isOn, all bool) {
	if s.isTracking, s.dirty = isOn, nil; !all {
		return
	}
	for r := range s.From(0) {
		s.markDirty(r.Dot, r)
	}
}

// HasChanges reports whether TakeChanges would return anything.
func (s *Store) HasChanges() bool { return len(s.dirty) > 0 }

// TakeChanges returns the changes since the last call, sorted by dot.
func (s *Store) TakeChanges() (out []Change) {
	if !s.HasChanges() {
		return nil
	}
	for _, d := range slices.SortedFunc(maps.Keys(s.dirty), clock.Dot.Compare) {
		out = append(out, Change{Dot: d, Stored: s.dirty[d]})
	}
	s.dirty = nil
	return out
}

func (s *Store) markDirty(d clock.Dot, r *Stored) {
	if !s.isTracking {
		return
	}
	if s.dirty == nil {
		s.dirty = map[clock.Dot]*Stored{}
	}
	s.dirty[d] = r
}
