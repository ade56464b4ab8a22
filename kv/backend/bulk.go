package backend

import (
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/kv"
)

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
