package backend

import (
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/kv"
)

// BatchTooLargeError refuses a batch that exceeds a fixed limit, so retrying it cannot help. It
// nevertheless wraps kv.ErrOverloaded, because programs that embed a node test for that.
type BatchTooLargeError struct {
	Size, Limit int
	// Unit is the unit of Size and Limit, such as "keys".
	Unit string
}

func (e *BatchTooLargeError) Error() string {
	return fmt.Sprintf("batch too large: at most %d %s, not %d; send the entries in several batches", e.Limit, e.Unit, e.Size)
}

func (*BatchTooLargeError) Unwrap() error { return kv.ErrOverloaded }

// RestoreKeys and RestoreBytes are the approximate size of one batch of a restore.
const (
	RestoreKeys  = 1024
	RestoreBytes = 1 << 20
)

// UpdateAll calls update with fn for each key, skipping keys that no longer exist when their turn
// comes. It stops at the first error, and returns the number of keys that were written or deleted.
func UpdateAll(keys iter.Seq[string], fn kv.UpdateFunc, update func(string, kv.UpdateFunc) (kv.Written, error)) (updated int, err error) {
	ifThere := func(there kv.Entry) ([]byte, error) {
		if !there.Exists() {
			return nil, kv.ErrLeaveKey
		}
		return fn(there)
	}
	for key := range keys {
		written, err := update(key, ifThere)
		if err != nil {
			return updated, fmt.Errorf("update key %.64q: %w", key, err)
		}
		updated += len(written.Contexts)
	}
	return updated, nil
}
