// Package restoring has what the restores of eventual and of strong tables share: the estimate of what
// rows take on disk, the room of other members, and the error that names a half-restored table. It is a
// package of its own so that the engine and the strong tables do not import each other.
package restoring

// Room is the space that another member has for strong tables.
type Room struct {
	Member string
	// Bytes is the free space of its disk, above the reserve. For a member without a disk, it is the memory
	// that the eventual tables leave to all strong tables. It may be negative.
	Bytes int64
	// MemoryLimit is that of a member without a disk, and otherwise zero.
	MemoryLimit int64
}

// IncompleteError is the error of a restore that has dropped a table, or may have written a part of it.
type IncompleteError struct {
	Table string
	Err   error
}

// Error returns the text of Err.
func (e *IncompleteError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *IncompleteError) Unwrap() error { return e.Err }
