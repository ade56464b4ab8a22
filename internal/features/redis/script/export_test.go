package script

// LastWork returns the work of the last run, which must have ended.
func (r *Runner) LastWork() int { return r.idle[len(r.idle)-1].budget.work }
