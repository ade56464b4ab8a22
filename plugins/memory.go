package plugins

import (
	"fmt"

	"github.com/tetratelabs/wazero/experimental"
)

var _ experimental.LinearMemory = (*linear)(nil)

// Reallocate implements experimental.LinearMemory.
func (l *linear) Reallocate(size uint64) []byte {
	if size > l.limit {
		l.refused = true
		return nil
	}
	l.size = size
	return l.reserved[:size:size]
}

// limitSuffix returns a note for a trap's reason if the call hit the memory limit, and otherwise
// "".
func (l *linear) limitSuffix() string {
	if !l.refused {
		return ""
	}
	limit, unit := l.limit>>10, "KiB"
	if limit%1024 == 0 {
		limit, unit = limit>>10, "MiB"
	}
	return fmt.Sprintf(" (the memory limit of %d %s was reached)", limit, unit)
}
