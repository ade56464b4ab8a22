package history

// logWatches has a channel for each log that a feed has read since it last changed. Store.mu guards it.
type logWatches map[TableID]chan struct{}

func (w logWatches) wake(id TableID) {
	if changed, isWatched := w[id]; isWatched {
		close(changed)
		delete(w, id)
	}
}

func (w logWatches) wakeAll() {
	for id := range w {
		w.wake(id)
	}
}

// watchLog returns a channel that is closed once a log has grown, or is gone.
func (s *Store) watchLog(id TableID) (changed <-chan struct{}, hasDisk bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watches[id] == nil {
		s.watches[id] = make(chan struct{})
	}
	return s.watches[id], s.disk != nil
}

// wakeUnused wakes the feeds of the histories that none of the tables has.
func (s *Store) wakeUnused(tables []*Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.watches {
		if !hasTable(tables, id) {
			s.watches.wake(id)
		}
	}
}
