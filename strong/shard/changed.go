package shard

// maxKeptChanged is for how many changed keys the memory is kept from one step to the next.
const maxKeptChanged = 4096

// changedKeys are the keys that a state has changed since its owner last took them.
type changedKeys struct {
	// isWanted says that they were taken before. Until then none are noted.
	isWanted bool
	keys     []Read
}

func (c *changedKeys) note(k Key, v Version) {
	if c.isWanted {
		c.keys = append(c.keys, Read{k, v})
	}
}

// TakeChanged visits the keys that have changed since the last call, with the version of each change, in
// the order of the change log. It reports whether these are all: they are not at the first call, nor after a
// snapshot has replaced the state. Whoever calls it once must call it regularly.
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
