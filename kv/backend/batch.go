package backend

import (
	"fmt"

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
