package history

const (
	// maxRecentBytes is the unscaled bound. It is enough for about 7,000 edits of small documents between two increments.
	maxRecentBytes, leastRecentBytes = 8 << 20, 2 << 20
	// recentRowBytes is what a row takes in a map, apart from its name and value.
	recentRowBytes = 80
)

// recentRows caches the rows that edits have written or read since their table's last increment of a continuous backup.
// An increment would otherwise need four lookups to find an edit.
//
// Invariant: a cached row equals that on disk. Any row may be missing. The zero value caches no table.
type recentRows struct {
	tables map[TableID]map[string][]byte
	bytes  int
}

// take hands over a table's rows, and collects its next ones.
func (r *recentRows) take(id TableID) map[string][]byte {
	rows := r.tables[id]
	r.forget(id)
	if r.tables == nil {
		r.tables = map[TableID]map[string][]byte{}
	}
	r.tables[id] = map[string][]byte{}
	return rows
}

func (r *recentRows) forget(id TableID) {
	for row, value := range r.tables[id] {
		r.bytes -= recentBytes(row, value)
	}
	delete(r.tables, id)
}

// note follows a batch that has been written. One without edits, such as that of a sweep, only removes rows.
func (r *recentRows) note(b *batch, maxBytes int64) {
	if len(r.tables) == 0 {
		return
	}
	for row, value := range b.read {
		r.set(row, value, maxBytes)
	}
	for row, value := range b.changed {
		if b.read == nil {
			value = nil
		}
		r.set(row, value, maxBytes)
	}
}

// set removes a row if the value is nil, or has no room.
func (r *recentRows) set(row string, value []byte, maxBytes int64) {
	var id TableID
	copy(id[:], row[1:])
	rows, tag := r.tables[id], row[1+len(id)]
	if rows == nil || tag == logTag || tag == totalsTag { // an increment does not look these up
		return
	}
	if old, isCached := rows[row]; isCached {
		r.bytes -= recentBytes(row, old)
		delete(rows, row)
	}
	if size := recentBytes(row, value); value != nil && int64(r.bytes+size) <= maxBytes {
		r.bytes += size
		rows[row] = value
	}
}

func recentBytes(row string, value []byte) int { return recentRowBytes + len(row) + cap(value) }

func (s *Store) takeRecent(id TableID) map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.countCachedLocked()
	return s.recent.take(id)
}
