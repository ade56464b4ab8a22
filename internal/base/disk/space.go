package disk

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// The free space is measured again after spaceCheckInterval, or once spaceCheckBytes of batches
	// have been written. With a small reserve, fewer bytes trigger it.
	spaceCheckInterval = 250 * time.Millisecond
	spaceCheckBytes    = 16 << 20
)

// spaceMonitor tracks the disk's free space and enforces the reserve.
//
// A node keeps this reserve for deletes and compaction instead of a ballast file, because deleting such a file
// frees space only once, at a moment that someone has to catch.
type spaceMonitor struct {
	files   vfs.FS
	dir     string
	reserve uint64
	grace   uint64

	// mu guards what follows.
	mu      sync.Mutex
	checked time.Time
	written uint64
	avail   uint64
	// overdrawn is how much of the grace is used.
	overdrawn uint64
}

// take returns ErrFull unless size bytes may be written. With size 0 it only checks that the
// reserve is free.
func (r *spaceMonitor) take(size int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written += uint64(size)
	switch free := r.freeLocked(); {
	case free >= r.reserve:
		r.overdrawn = 0
	case size > 0 && r.overdrawn+uint64(size) <= r.grace:
		r.overdrawn += uint64(size)
	default:
		return fmt.Errorf("%w: %d MiB are free where %s is, and %d MiB are kept in reserve", ErrFull, free>>20, r.dir, r.reserve>>20)
	}
	return nil
}

// free returns a recent measurement of the free bytes.
func (r *spaceMonitor) free() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.freeLocked()
}

// expire discards the last measurement.
func (r *spaceMonitor) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked = time.Time{}
}

func (r *spaceMonitor) freeLocked() uint64 {
	if r.written > min(spaceCheckBytes, max(r.reserve/4, spaceCheckBytes/16)) || time.Since(r.checked) > spaceCheckInterval {
		r.checked, r.written, r.avail = time.Now(), 0, math.MaxUint64
		if usage, err := r.files.GetDiskUsage(r.dir); err == nil {
			r.avail = usage.AvailBytes
		}
	}
	return r.avail
}
