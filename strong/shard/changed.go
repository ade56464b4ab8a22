package shard

// maxKeptChanged is the largest capacity of the list of changed keys that is kept for reuse.
const maxKeptChanged = 4096

// changedKeys lists the keys that have changed since the last TakeChanged.
type changedKeys struct {
	// isWanted is set by the first TakeChanged. Nothing is recorded before that.
	isWanted bool
	keys     []Read
}

func (c *changedKeys) note(k Key, v Version) {
	if c.isWanted {
		c.keys = append(c.keys, Read{k, v})
	}
}

// TakeChanged visits the keys that have changed since the previous call, with the version of each
// change, in change log order. isComplete is false if changes may be missing: on the first call,
// and after a snapshot has replaced the state. Once it has been called it must be called regularly,
// or the list grows without bound.
func (r *Replica) TakeChanged(visit func(Key, Version)) (isComplete bool) {
	c := &r.state.changed
	for _, change := range c.keys {
		visit(change.Key, change.Version)
	}
	clear(c.keys)
	if c.keys = c.keys[:0]; cap(c.keys) > maxKeptChanged {
		c.keys = nil
	}
	isComplete, c.isWanted = c.isWanted, true
	return isComplete
}
