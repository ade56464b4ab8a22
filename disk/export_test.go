package disk

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// OpenOn is Open on another file system, with another patience of Close.
func OpenOn(files vfs.FS, dir string, o Options, patience time.Duration) (*Store, error) {
	o.files, o.patience = files, patience
	return Open(dir, o)
}

// BatchOf is an empty batch that holds some bytes.
func BatchOf(size int) *Batch { return &Batch{holds: size} }

// OpenReclaiming is Open with another interval between looks for space to reclaim.
func OpenReclaiming(dir string, o Options, interval time.Duration) (*Store, error) {
	o.reclaimInterval = interval
	return Open(dir, o)
}

// Throttled is what background errors are reported through.
func Throttled(report func(Notice)) func(Notice) { return throttled(report) }
