package replica

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

// A device's write leaves a receipt, by which a repetition is recognized; see package receipt. Receipts
// belong to their key's object, and travel and are stored with it even when it has no versions. They are
// not part of its fingerprint, because each member drops them in its own time.

// Receipts returns the replica's receipts. They are guarded by the same lock.
func (r *Replica) Receipts() *receipt.Store { return &r.threeWay.receipts }

func (k hashedKey) forReceipts() receipt.Key { return receipt.Key{Hash: k.keyHash, Name: k.key} }

// Includes reports whether the state of a key includes the mutation d of it. It is read-only.
func (r *Replica) Includes(key string, d clock.Dot) bool {
	return !r.IsLost(d) && (r.clock.Has(d) || r.storedContext(key).Covers(d))
}

// addReceipt stores the receipt of a local write, which has become the mutation d.
func (r *Replica) addReceipt(at hashedKey, made receipt.Receipt, d clock.Dot) {
	made.Dot, made.Carrier = d, d
	r.threeWay.receipts.Add(at.forReceipts(), made)
}

// ReceiptsOf returns the receipts of the devices' writes of a key. It is read-only.
func (r *Replica) ReceiptsOf(key string) []receipt.Receipt {
	all := r.threeWay.receipts.AppendWhere(nil, hashed(key).forReceipts(), func(clock.Dot) bool { return true })
	return slices.DeleteFunc(all, func(held receipt.Receipt) bool { return held.IsHorizon() })
}

// RaiseHorizon raises the horizon of the receipts with a mutation of a key that changes no version. It returns that
// mutation, or nothing if the horizon is as high already.
func (r *Replica) RaiseHorizon(key string, unixMilli int64) []Reissued {
	if unixMilli <= r.threeWay.receipts.Horizon() {
		return nil
	}
	made := r.reissueKeys([]string{key}, func(clock.Dot) bool { return false })
	r.addReceipt(hashed(key), receipt.OfHorizon(unixMilli), made[0].Dots[0])
	return made
}

// HasAllOf reports whether every mutation that a context covers has arrived, and so has its receipt. A
// version can overtake the writes that it has replaced. It is read-only.
func (r *Replica) HasAllOf(seen clock.Context) bool {
	for a, n := range seen {
		if r.clampToFinal(a, n) > r.clock.Base(a) {
			return false
		}
	}
	return true
}

// RestoreReceipt adds a receipt from a backup to a key, unless that has it. If the write is a version that
// has just been restored, made.Dot is that version's. Otherwise it is zero, and the receipt gets a mutation
// that changes no version, whose dot is returned.
func (r *Replica) RestoreReceipt(key string, made receipt.Receipt) (d clock.Dot, isNew bool) {
	if held, ok := r.threeWay.receipts.Find(key, &made); ok && held.ID == made.ID {
		return clock.Dot{}, false
	}
	if !made.Dot.IsZero() {
		r.addReceipt(hashed(key), made, made.Dot)
		return clock.Dot{}, false
	}
	d = r.reissueKey(key, func(clock.Dot) bool { return false })[0]
	r.addReceipt(hashed(key), made, d)
	return d, true
}

// attachReceipts adds to an object all receipts for whose carriers lacks is true or, if that is nil, those of
// the dots that it delivers. In the latter case the object may include writes whose receipts have not arrived.
// Their records are then missing too, which makes a repetition wait; see merge.Device.
func (r *Replica) attachReceipts(p *Packed, lacks func(clock.Dot) bool) {
	receipts := &r.threeWay.receipts
	if receipts.IsEmpty() {
		return
	}
	key := hashed(p.Key).forReceipts()
	if lacks != nil { // the receiver has the others
		p.Receipts = receipts.AppendWhere(nil, key, lacks)
		return
	}
	for i := range p.Object.Versions {
		p.Receipts = receipts.AppendCarriedBy(p.Receipts, key, p.Object.Versions[i].Dot)
	}
	for _, d := range p.Dots {
		p.Receipts = receipts.AppendCarriedBy(p.Receipts, key, d)
	}
}

// maxResentReceipts bounds what resendReceipts adds to an object to about a kilobyte.
const maxResentReceipts = 16

// resendReceipts adds the receipts of the key's local writes before first that a member has not acknowledged.
//
// The frame with a device's write is lost, the next edit of the key arrives, and this node crashes before repair.
// The member then has the write's effect, and without the receipt it would apply the device's repetition too.
func (r *Replica) resendReceipts(p *Packed, at hashedKey, first clock.Dot) {
	left := maxResentReceipts
	r.threeWay.receipts.Before(at.forReceipts(), first, func(held *receipt.Receipt) bool {
		if r.isFullyReplicated(held.Carrier) || r.IsLost(held.Carrier) {
			return false
		}
		// A device repeats only its last write of a key.
		if !slices.ContainsFunc(p.Receipts, func(sent receipt.Receipt) bool { return sent.Sender == held.Sender }) {
			p.Receipts = append(p.Receipts, *held)
		}
		left--
		return left > 0
	})
}

// receiveReceipts adds the receipts of a peer's object, which has just been merged.
func (r *Replica) receiveReceipts(p *Packed, at hashedKey) {
	for _, arrived := range p.Receipts {
		r.threeWay.receipts.Add(receipt.Key{Hash: at.keyHash, Name: p.Key}, arrived)
	}
}

// walkReceipts is answerWalk for the keys up to the hash last that have a receipt which the receiver may
// lack. Such a key need not be stored. It returns false if the answer is full, or left is used up.
func (r *Replica) walkReceipts(p *Plan, a *Answer, last uint64, left *int) (isDone bool) {
	if r.threeWay.receipts.IsEmpty() {
		return true
	}
	for held := range r.threeWay.receipts.From(a.Place) {
		if held.Key.Hash > last {
			break
		}
		if held.Key.Hash != a.Place { // the cursor cannot stop among the receipts of one key
			if a.Place, *left = held.Key.Hash, *left-1; *left < 0 {
				return false
			}
		}
		if p.mayLackDot(held.Carrier) && !a.endsWith(held.Key.Name) && !r.add(p, held.Key.Name, a) {
			return false
		}
	}
	return true
}

// endsWith reports whether the last object of the answer is that of the key.
func (a *Answer) endsWith(key string) bool {
	return len(a.out.objects) > 0 && a.out.objects[len(a.out.objects)-1].Key == key
}

// ReassignReceipts gives new carriers to the receipts that are all that remains of a finalized actor here,
// with one mutation for each key. The result is sorted by key.
func (r *Replica) ReassignReceipts(a clock.Actor) []Reissued {
	if !r.threeWay.receipts.HasCarrierBy(a) || !r.isOverButForReceipts(a) {
		return nil
	}
	isOf := func(d clock.Dot) bool { return d.Actor == a }
	return r.reissueKeys(sorted(r.threeWay.receipts.KeysWhere(isOf)), isOf)
}

// CompactReceipts drops receipts that a later one of their key stands for; see receipt.Store.Compact. Only
// repair sends a dot that is neither logged nor a version's, and it includes every receipt that is lacking.
func (r *Replica) CompactReceipts() {
	r.threeWay.receipts.Compact(func(held *receipt.Stored) bool {
		return r.Logs(held.Carrier) || slices.Contains(r.dotsOfKey(held.Key.Name), held.Carrier)
	})
}

// receiptSuffix distinguishes the key of a stored receipt from that of its write's record.
const receiptSuffix = 'r'

// keepReceipts appends the receipts that have changed. Each is stored under its dot, as a delta with an
// otherwise empty object.
func (r *Replica) keepReceipts(out []PersistedObject) []PersistedObject {
	for _, c := range r.threeWay.receipts.TakeChanges() {
		actor := c.Dot.Actor.Bytes()
		o := PersistedObject{Key: string(append(binary.BigEndian.AppendUint64(actor[:], c.Dot.Counter), receiptSuffix))}
		if c.Stored != nil {
			o.Object = Delta{Objects: []Packed{{Key: c.Stored.Key.Name, Receipts: []receipt.Receipt{c.Stored.Receipt}}}}.WithPatches().AppendBinary(nil)
			r.hasStoredPatches = r.hasStoredPatches || o.Object[0] == patchesVersion // for its send time
		}
		out = append(out, o)
	}
	return out
}

// restoreReceipts adds the receipts of an object that keepReceipts has encoded.
func (r *Replica) restoreReceipts(p *Packed) {
	r.receiveReceipts(p, hashed(p.Key))
	r.threeWay.receipts.TrackChanges(r.dirty != nil, false)
}

// hasCarrier reports whether the object has a receipt whose carrier satisfies is.
func (p Packed) hasCarrier(is func(clock.Dot) bool) bool {
	return slices.ContainsFunc(p.Receipts, func(r receipt.Receipt) bool { return is(r.Carrier) })
}

// mayBeRepeated is true for a device's last write of a key whatever its watermark, which also rises when another node has
// answered the repetition. The device repeats an earlier write only if it has kept that, and this node is forgotten.
func (r *Replica) mayBeRepeated(key string, write clock.Dot) bool {
	receipts := &r.threeWay.receipts
	if receipts.IsEmpty() {
		return false
	}
	at := receipt.Key{Hash: hashKey(key), Name: key}
	return receipts.IsLatest(at, write) || receipts.MayBeKept(at, write)
}
