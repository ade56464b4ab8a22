package disk

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// roomInterval and roomBytes are how long, and for how many bytes of batches, a look at the free space counts;
	// for fewer bytes with a small reserve.
	roomInterval = 250 * time.Millisecond
	roomBytes    = 16 << 20
)

// room watches how much of the disk is free.
type room struct {
	files   vfs.FS
	dir     string
	reserve uint64

	// mu guards what follows.
	mu      sync.Mutex
	looked  time.Time
	written uint64
	avail   uint64
}

// take asks for room for some bytes.
func (r *room) take(size int) error {
	if free := r.after(size); free < r.reserve {
		return fmt.Errorf("%w: %d MiB are free where %s is, and %d MiB are kept in reserve", ErrFull, free>>20, r.dir, r.reserve>>20)
	}
	return nil
}

// free returns the free bytes, a moment ago.
func (r *room) free() uint64 { return r.after(0) }

// after is free, and counts some bytes as written.
func (r *room) after(size int) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written += uint64(size)
	if r.written > min(roomBytes, max(r.reserve/4, roomBytes/16)) || time.Since(r.looked) > roomInterval {
		r.looked, r.written, r.avail = time.Now(), 0, math.MaxUint64
		if usage, err := r.files.GetDiskUsage(r.dir); err == nil {
			r.avail = usage.AvailBytes
		}
	}
	return r.avail
}
