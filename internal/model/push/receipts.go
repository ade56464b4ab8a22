package push

import "time"

// Receipts describes the receipts that one node has in one table.
type Receipts struct {
	Table string
	// InMemory is set if the table is not stored on disk.
	InMemory bool
	// Devices is sorted by user and device.
	Devices []DeviceReceipts
	// Lagging names the members that are not known to have the newest watermarks, sorted. The receipts
	// below those watermarks stay until they do.
	Lagging []string
}

// DeviceReceipts describes the receipts of one device in one table.
type DeviceReceipts struct {
	User   string
	Device DeviceID
	// Count is the number of receipts, and Bytes their approximate memory.
	Count int
	Bytes int64
	// BelowMark is how many of them wait only for Receipts.Lagging. The others are those of the device's
	// last push, or follow a write that it has yet to deliver, such as a blocked one.
	BelowMark int
	// LastWrite is when a core applied the newest of these writes.
	LastWrite time.Time
}

// Writers is a view of the devices that have receipts at a node. No method visits more of them than it returns.
type Writers interface {
	Len() int
	// CountBefore counts those whose last write was before a time.
	CountBefore(t time.Time) int
	Find(user string, id DeviceID) (Writer, bool)
	// Ascend yields them by ID and user, from an ID on.
	Ascend(from DeviceID, yield func(Writer) bool)
}

// Writer describes the receipts of one device in all tables.
type Writer struct {
	User      string
	Device    DeviceID
	Receipts  int
	LastWrite time.Time
}
