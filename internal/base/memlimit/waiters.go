package memlimit

// HasWaiters reports whether some call of Reserve is waiting for room. A server can then close the
// clients that hold memory without making progress.
func (l *Limit) HasWaiters() bool { return l != nil && l.numWaiting.Load() > 0 }
