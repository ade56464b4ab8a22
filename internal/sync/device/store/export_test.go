package store

import (
	"context"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// OpenWith is Open with a replacement for disk.Open.
func OpenWith(ctx context.Context, cfg Config, open func(string, disk.Options) (*disk.Store, error)) (*Dir, error) {
	cfg.openStore = open
	return Open(ctx, cfg)
}

// SetRaw stores a key that need not be a caller's.
func (r *Records) SetRaw(key string, value []byte) error {
	var b Batch
	b.changes.Set([]byte(key), value)
	return r.Commit(&b)
}

// SkipBackoff lets the next call reopen a store that has failed.
func (r *Records) SkipBackoff() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.backoff = 0
}
