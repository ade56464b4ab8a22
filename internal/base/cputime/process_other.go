//go:build !unix

package cputime

import "time"

// usedByProcess is the clock here, so it limits nothing.
func usedByProcess() time.Duration { return time.Duration(time.Now().UnixNano()) }
