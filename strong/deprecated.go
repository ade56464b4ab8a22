package strong

// Birth is the former name of [Bootstrap].
//
// Deprecated: Use Bootstrap.
type Birth = Bootstrap

// Disc is the former name of [Disk].
//
// Deprecated: Use Disk.
type Disc = Disk

// Standing is the former name of [GenerationStatus].
//
// Deprecated: Use GenerationStatus.
type Standing = GenerationStatus

// Sighted is the former name of [StalePeer].
//
// Deprecated: Use StalePeer.
type Sighted = StalePeer

// Founded is the former name of [Bootstrapped].
//
// Deprecated: Use Bootstrapped.
const Founded = Bootstrapped

// GaveWay is the former name of [BootstrapAbandoned].
//
// Deprecated: Use BootstrapAbandoned.
const GaveWay = BootstrapAbandoned

// Spent is the former name of [Obsolete].
//
// Deprecated: Use Obsolete.
const Spent = Obsolete

// Stranded is the former name of [Orphaned].
//
// Deprecated: Use Orphaned.
const Stranded = Orphaned

// ErrCopiedDisc is the former name of [ErrCopiedDisk].
//
// Deprecated: Use ErrCopiedDisk.
var ErrCopiedDisc = ErrCopiedDisk

// ErrNoDisc is the former name of [ErrNoDisk].
//
// Deprecated: Use ErrNoDisk.
var ErrNoDisc = ErrNoDisk

// ErrNotFounded is the former name of [ErrNotBootstrapped].
//
// Deprecated: Use ErrNotBootstrapped.
var ErrNotFounded = ErrNotBootstrapped
