package engine

// The memory of watches: the tables' change logs, the watchers themselves, and the keys that a resumed
// watch has yet to deliver. The entry that a watcher is being given belongs to whoever reads the watch.

import (
	"sync"

	"github.com/kvnode/kvnode/engine/internal/changes"
)

const (
	// watcherBytes is about what a watcher holds: its position, a page of the log, and one of keys.
	watcherBytes = 8 << 10
	// maxAllListedBytes bounds the keys that peers have listed for all watches of a node. A memory
	// limit scales it.
	maxAllListedBytes = 512 << 20
)

// watchBytes returns the memory of all watches. It only loads counters.
func (s *store) watchBytes() int64 {
	return s.changeLogs.Used() + s.watches.open.Load()*watcherBytes + s.watches.listedBytes.Load()
}

// scaleChangeLogs applies the current memory limit.
func (sh *sharedState) scaleChangeLogs() {
	sh.store.changeLogs.Resize(sh.watchBudget(changes.MaxBytes))
}

// watchBudget scales a budget, but leaves room for some changes even at the tiny limits of simulations.
func (sh *sharedState) watchBudget(full int64) int64 { return max(sh.cfg.Memory.Scale(full), 64<<10) }

// admitListed counts the keys of a resumption, which a paused watcher keeps. If they do not fit, it closes
// the resumption, and the watcher gets all entries instead, page by page.
func (f *feed) admitListed(r *resumption) bool {
	var size int64
	for _, key := range r.peerKeys {
		size += int64(keyOverheadBytes + len(key))
	}
	if size == 0 {
		return true
	}
	core := f.engine.shared
	listed := &core.store.watches.listedBytes
	if total := listed.Add(size); total > size && total > core.watchBudget(maxAllListedBytes) {
		listed.Add(-size)
		r.reader.Close()
		return false
	}
	f.releaseListed = sync.OnceFunc(func() { listed.Add(-size) })
	return true
}
