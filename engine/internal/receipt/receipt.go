// Package receipt keeps the receipts by which cores recognize a write that a device repeats. It is a
// pure state machine. Package replica owns one [Store] for each partition.
//
// # Receipts and watermarks
//
// A device numbers its writes, and repeats each until a core answers, which may take months. By then
// the write may have been overwritten and its record collected. So the core that applies a write
// stores a [Receipt] in the same mutation, and receipts outlast both.
//
// Each write also carries the device's watermark: the lowest number for which it has no answer
// in that table. A node's watermark for a device is the highest in the table's receipts. A write below it
// is never applied, so the receipts below it are needless. A node drops them once all members have a
// receipt with that watermark. Its own watermark is not enough, because it might then pass a write on to a
// member that has neither.
//
// A device sends a write only when the previous one of that key needs no answer, and with a higher number.
// So a receipt also acts as a watermark for its own key, and repair delivers it together with the earlier
// writes. [Store.Compact] uses this to keep a busy key from outgrowing a frame while a member is absent, or
// while a blocked write holds the device's watermark back. [Store.IsFull] bounds the number of keys in that case.
//
// # The horizon
//
// A device that never returns would leave its last receipts forever. So a write has a send time, which is fixed
// before its first attempt, and a partition has a horizon, which only rises. A write without a receipt is refused if
// its send time is below the horizon of any partition of its table. A sender's receipts are dropped once all members
// have a horizon above all their send times. A receipt without a send time is kept.
//
// A horizon is thus a watermark for all senders, and is stored as one: in a receipt of [HorizonUser], in the partition
// whose receipts it replaces. So whoever copies a partition gets either the receipts or the horizon. It rises only
// when that frees something, and no further than that needs.
//
// # Carriers
//
// Replication knows only dots, so each receipt travels with one, its carrier.
//
// Invariant: a replica whose clock has a receipt's carrier has the receipt or a later one of its key, or
// the node has a higher watermark or horizon. A replica that has a receipt has the write's effect on its key.
//
// The first carrier is the write's own dot. Before that leaves the clocks, because it is lost or its
// actor is about to be retired, a node gives the receipt a new one. Receipts therefore keep no actor
// alive, and still reach members that join years later.
package receipt

import (
	"bytes"
	"cmp"

	"github.com/kvnode/kvnode/clock"
)

// Sender identifies a sequence of writes. It includes the user, so that nobody can raise the watermark of
// another's device.
type Sender struct {
	User   string
	Device [16]byte
}

// Resender returns the sender of the writes that a device sends again, because the cluster has lost them. Their numbers are
// below those of its later writes, so they need a sequence of their own.
func Resender(from Sender) Sender {
	from.Device[len(from.Device)-1] ^= 1
	return from
}

func (from Sender) compare(other Sender) int {
	if order := bytes.Compare(from.Device[:], other.Device[:]); order != 0 {
		return order
	}
	return cmp.Compare(from.User, other.User)
}

// Receipt says that a write has been applied.
type Receipt struct {
	Sender

	Number, Mark uint64
	// ID is a hash of the device ID, the number and the contents of the write.
	ID [16]byte
	// Dot is the write's, and identifies the receipt.
	Dot clock.Dot
	// Time is when the write was applied, in Unix milliseconds.
	Time int64
	// SendTime is at least that of the write, and of those that its watermark stands for. It is 0 if the write has none.
	SendTime int64
	// Carrier is the dot with which the receipt is replicated, and Generation counts its predecessors.
	Carrier    clock.Dot
	Generation uint64
}

// supersedes reports whether r has a newer carrier than another copy of it. All replicas must settle on
// the same one, or each might pass on a carrier that only the other associates with the receipt.
func (r *Receipt) supersedes(o *Receipt) bool {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), r.Carrier.Compare(o.Carrier)) > 0
}

// Key is a key with the hash by which a transfer orders it.
type Key struct {
	Hash uint64
	Name string
}

// Stored is a receipt with the key that was written.
type Stored struct {
	Receipt

	Key Key
}

func byKey(a, b *Stored) bool {
	if a.Key.Hash != b.Key.Hash {
		return a.Key.Hash < b.Key.Hash
	}
	return cmp.Or(cmp.Compare(a.Key.Name, b.Key.Name), a.Carrier.Compare(b.Carrier), a.Dot.Compare(b.Dot)) < 0
}

func byNumber(a *Stored, b *Receipt) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), a.Dot.Compare(b.Dot))
}
