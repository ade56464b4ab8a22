package stopwatch

import "golang.org/x/sys/unix"

// These are mach_continuous_time and mach_absolute_time.
const (
	clockWithSleep    = unix.CLOCK_MONOTONIC_RAW
	clockWithoutSleep = unix.CLOCK_UPTIME_RAW
)
