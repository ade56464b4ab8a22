package script

import "time"

// SetClock replaces the clock that enforces the time limit.
func (r *Runner) SetClock(now func() time.Time) { r.now = now }
