package disk

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// OpenOn is Open with another file system and another timeout for Close.
func OpenOn(files vfs.FS, dir string, o Options, timeout time.Duration) (*Store, error) {
	o.files, o.timeout = files, timeout
	return Open(dir, o)
}

// BatchOf returns an empty batch with a size limit.
func BatchOf(size int) *Batch { return &Batch{limit: size} }

// OpenReclaiming is Open with another reclaim interval.
func OpenReclaiming(dir string, o Options, interval time.Duration) (*Store, error) {
	o.reclaimInterval = interval
	return Open(dir, o)
}

// Throttled is what background errors are reported through.
func Throttled(report func(Notice)) func(Notice) { return throttled(report) }
