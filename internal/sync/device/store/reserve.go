package store

const (
	// MinReserveBytes leaves the queue room to drain after the device has stopped accepting writes.
	MinReserveBytes = minFreeBytes + 4<<20
	// The copy leaves at least minQueueRoom for new writes. maxShare limits that room and the default reserve.
	minQueueRoom = 8 << 20
	maxShare     = 64 << 20
)

// reservesOf returns the free space below which new writes are refused, and the larger one below which the copy
// takes no more data. The size of the disk is zero if it is unknown, and so is a reserve that was not configured.
func reservesOf(diskBytes, configured uint64) (ofWrites, ofCopy uint64) {
	share := func(percent, least uint64) uint64 {
		if diskBytes == 0 {
			return maxShare
		}
		return min(max(diskBytes/100*percent, least), maxShare)
	}
	if ofWrites = configured; ofWrites == 0 {
		ofWrites = share(1, MinReserveBytes)
	}
	return ofWrites, ofWrites + share(5, minQueueRoom)
}
