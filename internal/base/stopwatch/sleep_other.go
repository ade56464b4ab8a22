//go:build !linux && !darwin

package stopwatch

import "time"

// totalSleep has nothing to add on Windows, where Go's monotonic clock is the interrupt time, which counts sleep.
func totalSleep() time.Duration { return 0 }
