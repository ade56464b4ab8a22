package disk_test

import "time"

const (
	// waitTimeout is how long a test waits for something that must happen, and tick how often it
	// checks.
	waitTimeout = 10 * time.Second
	tick        = time.Millisecond
)
