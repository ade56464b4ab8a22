package disk

import (
	"errors"
	"fmt"
)

// Errors of Open.
var (
	// ErrInUse is returned when another store, in this process or another, has the directory open.
	ErrInUse = errors.New("directory is in use")
	// ErrForeign is returned for a directory that contains files but is not a store.
	ErrForeign = errors.New("directory holds something else")
	// ErrLater is returned for a store that a later release has written.
	ErrLater = errors.New("store is of a later format")
)

// Errors of an open store.
var (
	// ErrNotFound is returned by Get for a key that is not there.
	ErrNotFound = errors.New("key not found")
	// ErrFull is returned while the free space is below the reserve. Nothing of the batch was
	// written, and the call can be retried once there is space.
	ErrFull = errors.New("disk is full")
	// ErrTooLarge is returned for a batch that exceeds the size limit. Nothing of it was written.
	ErrTooLarge = errors.New("batch is too large")
	// ErrFailed is returned once a write has failed. The commit that failed may or may not be
	// present when the store is reopened; later ones are not.
	ErrFailed = errors.New("store has failed")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("store is closed")
)

// Span is the key range [From, To). A nil To means no upper bound.
type Span struct{ From, To []byte }

func (s Span) String() string {
	if s.To == nil {
		return fmt.Sprintf("from %q on", s.From)
	}
	return fmt.Sprintf("from %q to %q", s.From, s.To)
}

// Damage reports data that is corrupt or missing on disk.
type Damage struct {
	Dir string
	// Lost holds the unreadable key ranges, in order. It is empty in an error from Open, where the
	// whole store is lost, and in a notice about a blob file, whose keys are not known.
	Lost []Span
	// Err is the first error encountered.
	Err error
}

func (d *Damage) Error() string {
	switch len(d.Lost) {
	case 0:
		return fmt.Sprintf("store %s is damaged: %v", d.Dir, d.Err)
	case 1:
		return fmt.Sprintf("store %s is damaged: keys %v cannot be read: %v", d.Dir, d.Lost[0], d.Err)
	default:
		return fmt.Sprintf("store %s is damaged: keys cannot be read in %d places, the first %v: %v",
			d.Dir, len(d.Lost), d.Lost[0], d.Err)
	}
}

func (d *Damage) Unwrap() error { return d.Err }
