// Package batches divides a batch of keys that a store finds too large.
package batches

import (
	"errors"

	"github.com/kvnode/kvnode/internal/model/backend"
)

// Fit calls do with the keys, or with their halves if it refuses them as too large. It returns the number of keys for
// which do has succeeded.
func Fit(keys []string, do func([]string) error) (done int, _ error) {
	for size := len(keys); done < len(keys); {
		size = min(size, len(keys)-done)
		err := do(keys[done : done+size])
		_, isTooLarge := errors.AsType[*backend.BatchTooLargeError](err)
		switch {
		case isTooLarge && size > 1:
			size /= 2
		case err != nil:
			return done, err
		default:
			done += size
		}
	}
	return done, nil
}
