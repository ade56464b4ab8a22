package backend

import (
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/kv"
)

// BatchTooLargeError refuses a batch that exceeds a fixed limit, so that sending it again cannot help.
// It matches kv.ErrOverloaded, which programs that embed a node test for.
type BatchTooLargeError struct {
	Size, Limit int
	// Unit is what both count, such as "keys".
	Unit string
}

func (e *BatchTooLargeError) Error() string {
	return fmt.Sprintf("batch too large: at most %d %s, not %d; send the entries in several batches", e.Limit, e.Unit, e.Size)
}

func (*BatchTooLargeError) Unwrap() error { return kv.ErrOverloaded }

// RestoreKeys and RestoreBytes are about how much a restore writes at once.
const (
	RestoreKeys  = 1024
	RestoreBytes = 1 << 20
)

// UpdateAll has update run fn on each key that is still there at its turn, up to the first error. It
// returns for how many fn has given a value or a delete.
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
