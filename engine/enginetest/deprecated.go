package enginetest

// Disc is the former name of [Disk].
//
// Deprecated: Use Disk.
type Disc = Disk

// ErrDiscFull is the former name of [ErrDiskFull].
//
// Deprecated: Use ErrDiskFull.
var ErrDiscFull = ErrDiskFull
