// Package push defines the messages with which a device delivers its pending writes to a core, and
// their encoding. It does not depend on HTTP.
//
// A device sends one [Request] at a time, and gets an [Answer] for each write. It repeats a write,
// unchanged and at any core, until one is answered with [Delivered]. The core stores a receipt with the
// write, by which every core recognizes a repetition. So each write counts once.
//
// # Send times
//
// Cores forget the receipts of a device that stays away, and must then refuse the writes that those stood for.
// They recognize them by [Write.SendTime], which a device chooses as follows:
//
//   - It stores the send time together with the state "sent", before the first attempt, and never changes it.
//   - It takes the highest feed.Access.SendTime that any feed has announced for the table, or its estimate of the
//     cluster's time if that is later. With only the time from before an absence or a suspension, a new write would
//     look old, and be blocked as diverged.
//   - It makes a first attempt only while it has a feed.
//   - If no feed has announced a time, the write has none, and its receipt is kept. Nor does any later write under
//     that device ID get one, because its watermark stands for the earlier write.
//
// # Kept writes
//
// A write that is delivered with the reason [NoMajority] may be on only one disk. The device keeps it as it was sent:
//
//   - The watermark counts it as undelivered. If a write is answered with [ReceiptsFull], the device drops older kept ones.
//   - Later writes of its key have [Checks.After].
//   - The device shows the key's last delivered write until the feed confirms it with its [Needs], and again with each new feed.
//   - From time to time, the device asks what has become of it; see package lost.
//   - If it is lost, the device sends it again with [Checks.IsResent], after the key's earlier kept writes. It drops the write
//     once that is delivered or blocked. A later write whose context names the lost version gets that of the new answer.
//
// # Large writes
//
// A link may end each connection after fewer bytes than one value has. So a device first uploads the value and
// base of a large write in parts, between which it pushes its small writes:
//
//	POST /v1/push/parts?upload=DIGEST&size=N&offset=M    the body is a range of [Write.EncodeValues]
//	POST /v1/push?upload=DIGEST                          the body is the write without value and base
//
// The core answers a [Part] with {"received":N}, which is the offset of the next. It keeps what has arrived of a
// part that is cut, and a part without a body only asks for the offset. An upload has no effect until a push names
// it, and the core then checks it against its [Digest]. It is in the memory of one core, which may drop it at any
// time; the device then starts again.
//
// # Patches
//
// If its feed says that the core accepts them, a device sends patches in place of a large value and base; see [Patcher].
// A write that is still large with them is uploaded as above.
package push

import (
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// Limits of a request.
const (
	// MaxWrites limits the writes of a request.
	MaxWrites = 256
	// MaxBatchBytes limits the size of a request that has more than one write.
	MaxBatchBytes = 64 << 10
	// MaxValueBytes limits the value of a write, apart from the case of MaxValueAfter.
	MaxValueBytes = 1 << 20
)

// DeviceID identifies a sequence of writes. A device draws one at random for its first write, and
// another when it learns that it is a clone.
type DeviceID [16]byte

// String returns the ID in hexadecimal.
func (id DeviceID) String() string { return hex.EncodeToString(id[:]) }

// Request delivers writes, at most one for each key.
type Request struct {
	Writes []Write
	// Upload is set by WithUpload. Encode leaves it out; the transport sends it separately.
	Upload Digest
	// Feed is the ID of the device's feed, to whose core any other forwards the push. It too is sent separately.
	Feed string
}

// Write is a put or delete that a device has made. Only Mark and the encoding may change once it has been sent.
type Write struct {
	Device DeviceID
	// Number increases with each write of the device.
	Number uint64
	// Mark is the watermark: the lowest number that is still undelivered or kept in this table under this device ID.
	Mark uint64

	Table string
	// TableID is the ID with which the feed had announced the table.
	TableID uint64
	Key     string

	Value    []byte
	IsDelete bool
	// Encoding says what Value and Base contain on the way. It is Whole in a queue, and after Expand.
	Encoding Encoding
	// TTL starts when a core applies the write. It is as in kv.WriteOptions.
	TTL *time.Duration
	// Expires is an expiry time that the client has given or kept, and takes precedence over TTL. A write
	// that arrives after it is applied like any other, and readers do not see its value.
	Expires time.Time
	// KeepsExpiry says that the client has not changed the expiry time. The key then keeps the one that it has on
	// arrival. TTL and Expires apply if it is absent. See [KeepExpiryHeader].
	KeepsExpiry bool

	// Base is the value that the device showed when the write was made. IsNew says that it showed none.
	Base  []byte
	IsNew bool
	// Context is the causal context that came with Base: the one in the feed, or Answer.Context of the
	// device's previous write of the key. It is empty for a key that the copy did not have. See also [RebaseContext].
	Context string
	// EditTime is the cluster's time when the write was made, as the device estimates it. It may be zero.
	EditTime time.Time
	// SendTime is the time of the first attempt in Unix milliseconds, or zero; see the package comment.
	SendTime int64
}

// RebaseContext is the context of a put whose base and value may contain an edit that was discarded. The core
// stores only its change, applied to the key's present value.
const RebaseContext = "(rebase)"

// RestoreContext is the context of a put that takes back a delete which the device has discarded, and so cannot name.
const RestoreContext = createdSuffix + "restore"

// createdSuffix follows the empty context or RebaseContext, and precedes a creation time.
const createdSuffix = "@"

// WithoutVersions returns the context of a write that names no version. created is the creation time of its base, or
// 0, and lets a core tell whether that has been erased. Only cores that understand it issue such times.
func WithoutVersions(created int64, isRebase bool) (context string) {
	if isRebase {
		context = RebaseContext
	}
	if created == 0 {
		return context
	}
	return context + createdSuffix + strconv.FormatInt(created, 10)
}

// NamesVersions reports whether a context is not one from WithoutVersions.
func NamesVersions(context string) bool {
	return context != "" && !IsRebase(context) && !strings.HasPrefix(context, createdSuffix)
}

// IsRebase reports whether a context is RebaseContext, with or without a creation time.
func IsRebase(context string) bool { return strings.HasPrefix(context, RebaseContext) }

// CreationOf returns the creation time in a context of any form, or 0.
func CreationOf(context string) int64 {
	if _, digits, ok := strings.Cut(context, createdSuffix); ok {
		created, _ := strconv.ParseInt(digits, 10, 64) // anything else says nothing
		return created
	}
	return readinfo.Of(context).Created
}

// Answer is the result of one write.
type Answer struct {
	Outcome Outcome
	// Context is set for Delivered. It is a partial causal context that names only this write's dot.
	Context string
	// TableID is set for Delivered, and is the ID of the table that has the dot. It differs from the
	// write's if a table has accepted a write that was made in its predecessor.
	TableID uint64
	// Reason is set for Blocked. It may be NoMajority for Delivered, and ReceiptsFull for Later.
	Reason kv.BlockReason
	// Message explains Later and Blocked to people.
	Message string
}

// The reasons of answers that block nothing. A device of version 0.4.0 ignores them.
const (
	// NoMajority says that a majority of the nodes is not known to have a delivered write.
	NoMajority kv.BlockReason = "no_majority"
	// ReceiptsFull says that the write must wait until its watermark has risen.
	ReceiptsFull kv.BlockReason = "receipts_full"
)

// BlockedErased is the reason for an edit of a value that has been erased. A device does not repeat it.
const BlockedErased kv.BlockReason = "erased"

// The reasons for a write that a smaller value may unblock.
const (
	// BlockedValueTooLarge means that the value exceeds a limit of the cluster or of the user.
	BlockedValueTooLarge kv.BlockReason = "value_too_large"
	// BlockedTooLarge means that a core or a proxy refuses the size of a push with only this write.
	BlockedTooLarge kv.BlockReason = "too_large"
	// BlockedQuota means that the user has no space left.
	BlockedQuota kv.BlockReason = "quota_exceeded"
)

// Outcome says what the device has to do with a write.
type Outcome uint8

// The outcomes. Their numbers are part of the encoding.
const (
	// Delivered means that the write has reached the table's acknowledgement level.
	Delivered Outcome = iota + 1
	// Later means that the write may or may not have been applied, and should be repeated soon.
	Later
	// Blocked means that it was refused for a reason that needs a person.
	Blocked
	// Unexpanded means that the core could not expand a write that was not Whole. This attempt has had no effect.
	Unexpanded
)

// Delivery names a delivered write. A device asks in a sync whether the core has it, and shows the
// write until a frame says so.
type Delivery struct {
	Table   string
	TableID uint64
	Key     string
	// Context is that of the write's Answer.
	Context string
}

// MaxValueAfter returns the limit on a value that replaces one of some size. Edits that different nodes have accepted can
// merge into more than MaxValueBytes, and such a value must stay editable.
func MaxValueAfter(replaced int) int {
	if replaced <= MaxValueBytes {
		return MaxValueBytes
	}
	return 2 * MaxValueBytes
}
