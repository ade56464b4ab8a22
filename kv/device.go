package kv

import (
	"context"
	"time"
)

// Device is a read replica with a data directory. It accepts writes to three-way tables without a
// network, and keeps them as pending writes until the cluster has them.
type Device interface {
	// Pending lists the writes that the cluster does not have yet, oldest first.
	Pending(ctx context.Context) ([]PendingWrite, error)
	// AwaitPending pushes at once, and waits until the writes that were made before the call are
	// delivered and the copy is current. It fails with ErrBlocked if that needs a person. It also waits for the
	// tables' plugins with rules, and fails with ErrNotReady if it cannot download one.
	AwaitPending(ctx context.Context) error
	// DiscardPending removes pending writes, and returns their number. One that has been sent may have
	// been applied all the same. Of a key whose first write is BlockedDiverged, it removes only that one.
	DiscardPending(ctx context.Context, which PendingKeys) (int, error)
	// RetryPending sends the writes that are blocked as BlockedDiverged again as new writes, and
	// returns their number. One that the cluster already has then counts twice.
	RetryPending(ctx context.Context, which PendingKeys) (int, error)
}

// PendingKeys selects the pending writes of one key, or all of them.
type PendingKeys struct {
	Table string `json:"table,omitempty"`
	Key   string `json:"key,omitempty"`
	// All selects every key. Table and Key must then be empty.
	All bool `json:"all,omitempty"`
}

// PendingWrite is a put or delete that a device has acknowledged, and that the cluster may not have.
type PendingWrite struct {
	Table, Key string
	// Value is nil for a delete.
	Value   []byte
	Deleted bool
	// Age is the time since the write was made. If it has replaced others, the first one counts.
	Age   time.Duration
	State PendingState
	// Reason is set for a blocked write. Message explains it, or says why the last attempt failed.
	Reason  BlockReason
	Message string
}

// PendingState says how far a pending write has come.
type PendingState string

// The states of a pending write.
const (
	// PendingWaiting means that it has never been sent. Another write of the key replaces its value.
	PendingWaiting PendingState = "waiting"
	// PendingSent means that it may have been applied. It is repeated unchanged until a core answers.
	PendingSent PendingState = "sent"
	// PendingBlocked means that a core has refused it for a reason that needs a person.
	PendingBlocked PendingState = "blocked"
	// PendingDelivered means that the cluster has it. The device shows it until its copy has it too.
	PendingDelivered PendingState = "delivered"
)

// BlockReason says why a pending write is blocked. Besides these, it may be the code of any error that
// repeating the write cannot cure, such as too_large, or stalled if all attempts have failed for minutes.
type BlockReason string

// The usual reasons for which a pending write is blocked.
const (
	// BlockedForbidden means that the device's user may not write the key.
	BlockedForbidden BlockReason = "forbidden"
	// BlockedTableReplaced means that the table was dropped or created again since the write was made.
	// See TableOptions.AcceptOldWrites.
	BlockedTableReplaced BlockReason = "table_replaced"
	// BlockedDiverged means that the device's directory was cloned or restored, and that the other copy
	// may have delivered the write. Or the write was first sent so long ago that the cluster has forgotten whether it
	// has counted. It is not repeated; see Device.RetryPending.
	BlockedDiverged BlockReason = "diverged"
	// BlockedInvalidValue means that the value breaks the table's schema, as the cluster has it.
	BlockedInvalidValue BlockReason = "invalid_value"
)

// PendingSummary describes the queue of a device. Delivered writes count only in Bytes.
type PendingSummary struct {
	// Writes counts the pending writes, and Blocked those of them that are blocked.
	Writes  int `json:"writes"`
	Blocked int `json:"blocked"`
	// Bytes is their size, and MaxBytes the size at which the device refuses further writes.
	Bytes    int64 `json:"bytes"`
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// Age is that of the oldest.
	Age time.Duration `json:"age_ns"`
}

// HiddenWrites describes the pending writes that a device has accepted under an earlier login. It neither
// shows nor delivers them until their user is back, or an administrator of the device releases them.
type HiddenWrites struct {
	// User is "token:" and the token's ID if no node has ever named the user, and "-" if there was no login.
	User   string `json:"user"`
	Writes int    `json:"writes"`
}

// DeviceInfo describes a device as the cluster knows it.
type DeviceInfo struct {
	// ID is random, and is drawn at the device's first write. It is empty before that.
	ID string `json:"id,omitempty"`
	// LastHeard is when a core last heard from it. If no core has since it started, it is the time of
	// the device's last write, and Pending is nil.
	LastHeard time.Time `json:"last_heard"`
	// Pending is what the device reported at that time.
	Pending *PendingSummary `json:"pending,omitempty"`
	// Receipts counts the records by which the cluster recognizes a repeated write of this device.
	Receipts int `json:"receipts"`
}

// TableReceipts describes the records by which a node recognizes the repeated writes of devices in one
// table. Those of a device's last push remain until it is forgotten.
type TableReceipts struct {
	Table string `json:"table"`
	// InMemory is set if the table is not on disk, so that a restart of all nodes loses these writes.
	InMemory bool `json:"in_memory,omitempty"`
	Devices  int  `json:"devices"`
	// Bytes estimates the memory of all its receipts.
	Bytes int64 `json:"bytes"`
	// LaggingBytes of them are kept only until the members in Lagging have caught up.
	LaggingBytes int64    `json:"lagging_bytes,omitempty"`
	Lagging      []string `json:"lagging,omitempty"`
	// LargestDevice is the ID of the device that has the most of the others, and LargestBytes their memory.
	// They accumulate behind a blocked write.
	LargestDevice string `json:"largest_device,omitempty"`
	LargestBytes  int64  `json:"largest_bytes,omitempty"`
}
