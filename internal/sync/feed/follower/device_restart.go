package follower

import "time"

// Restart makes a device drop its copy from memory and load it again, as after a start. In between it calls
// prepare, which may change what the storage has, and returns the pending writes to show. Readers see no state
// between the old and the new one. prepare runs with the lock held, after all feeds have been canceled.
func (f *Follower) Restart(prepare func() []Pending) {
	f.step(func(now time.Duration) {
		f.machine.Flush()
		f.saveLocked()
		for _, s := range f.streams {
			s.cancel()
		}
		clear(f.streams)
		pending := prepare()
		f.machine = f.machine.successor(now, f.device.Storage)
		f.machine.ShowPending(pending)
	})
}

// successor returns a machine with the stored copy, which continues the numbers that callers are waiting for.
func (m *Machine) successor(now time.Duration, storage Storage) *Machine {
	next := NewMachine(*m.cfg, m.random)
	next.device.numWaiters, next.device.saver.loadedAt = m.device.numWaiters, now
	next.Load(storage)
	next.lastStream, next.lastSync = m.lastStream, max(next.lastSync, m.lastSync)
	_ = next.Select(m.state.selection) // if there are too many, the program selects again those that it needs
	for _, tables := range []map[string]*table{m.device.saver.stored.tables, next.state.tables} {
		for name := range tables {
			next.device.touch(name).isReplaced = true
		}
	}
	return next
}
