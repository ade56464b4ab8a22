package replica

import (
	"encoding/binary"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

// A delta of receiptsVersion is one of recordsVersion in which the records of each object are followed by
// the number of its receipts, and by these:
//
//	receipt    user, device, number, number minus watermark, ID, dot, time, generation, carrier
//
// In a delta of patchesVersion, the send time follows the time. Without that version it is left out, so that a member
// of an earlier release keeps the receipt.
//
// The device and the ID have 16 bytes each. The carrier is left out if the generation is 0, since it is
// then the dot. A receipt takes about 60 bytes.
const receiptsVersion = 4

const (
	// receiptSize is the maximum size of a receipt without its user.
	receiptSize    = lenSize + 2*16 + 5*binary.MaxVarintLen64 + 2*dotSize
	minReceiptSize = 1 + 2*16 + 4 + minPairSize
)

// version returns the lowest version of the encoding that can hold the delta.
func (d Delta) version() byte {
	needsPatchesVersion := d.allowsPatches && (d.hasPatchCandidates() || d.hasSendTimes())
	if needsPatchesVersion {
		return patchesVersion
	}
	version := byte(wireVersion)
	for i := range d.Objects {
		switch p := &d.Objects[i]; {
		case len(p.Receipts) > 0:
			return receiptsVersion
		case len(p.Records) > 0:
			version = recordsVersion
		}
	}
	return version
}

func (d Delta) hasSendTimes() bool {
	for i := range d.Objects {
		if slices.ContainsFunc(d.Objects[i].Receipts, func(r receipt.Receipt) bool { return r.SendTime != 0 }) {
			return true
		}
	}
	return false
}

// sizeOfReceipts returns an upper bound on what the object's receipts add to the size of the delta.
func (d Delta) sizeOfReceipts(p Packed) (n int) {
	for i := range p.Receipts {
		r := &p.Receipts[i]
		n += receiptSize + len(r.User) + d.sizeOfActor(r.Dot.Actor) + d.sizeOfActor(r.Carrier.Actor)
	}
	return n
}

func (e *encoder) addActorsOfReceipts(receipts []receipt.Receipt) {
	for i := range receipts {
		e.index.add(receipts[i].Dot.Actor)
		e.index.add(receipts[i].Carrier.Actor)
	}
}

func (e *encoder) receipts(receipts []receipt.Receipt) {
	e.uvarint(uint64(len(receipts)))
	for i := range receipts {
		r := &receipts[i]
		e.text(r.User)
		e.b = append(e.b, r.Device[:]...)
		e.uvarint(r.Number)
		e.uvarint(r.Number - r.Mark)
		e.b = append(e.b, r.ID[:]...)
		e.dot(r.Dot)
		if e.uvarint(uint64(r.Time)); e.hasPatches {
			e.uvarint(uint64(r.SendTime))
		}
		if e.uvarint(r.Generation); r.Generation > 0 {
			e.dot(r.Carrier)
		}
	}
}

func (d *decoder) receipts() (out []receipt.Receipt) {
	for n := d.count(minReceiptSize); n > 0 && d.err == nil; n-- {
		out = append(out, d.receipt())
	}
	return out
}

func (d *decoder) receipt() (r receipt.Receipt) {
	r.User = d.text()
	copy(r.Device[:], d.bytes(len(r.Device)))
	r.Number = d.uvarint()
	if r.Mark = r.Number - d.uvarint(); r.Mark > r.Number {
		d.fail("receipt with a mark below zero")
	}
	copy(r.ID[:], d.bytes(len(r.ID)))
	r.Dot = d.dot()
	if r.Time = int64(d.uvarint()); d.hasPatches {
		r.SendTime = int64(d.uvarint())
	}
	r.Generation = d.uvarint()
	r.Carrier = d.carrier(&r)
	return r
}

func (d *decoder) carrier(r *receipt.Receipt) clock.Dot {
	if r.Generation == 0 {
		return r.Dot
	}
	return d.dot()
}
