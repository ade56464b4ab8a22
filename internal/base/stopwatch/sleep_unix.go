//go:build linux || darwin

package stopwatch

import (
	"time"

	"golang.org/x/sys/unix"
)

// totalSleep reads the clock that counts sleep first. A delay between the two calls then makes the result too
// low, which a stopwatch ignores.
func totalSleep() time.Duration {
	var all, awake unix.Timespec
	if unix.ClockGettime(clockWithSleep, &all) != nil || unix.ClockGettime(clockWithoutSleep, &awake) != nil {
		return 0
	}
	return time.Duration(all.Nano() - awake.Nano())
}
