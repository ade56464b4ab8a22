package store

// manyLookups is the number of consecutive lookups after which more are expected.
const manyLookups = 16

// lookups wraps a store, and serves a long run of Gets from a single snapshot. A transaction looks
// up its keys in order, and a snapshot on disk can seek forward from the previous key, whereas the
// store searches from the top each time.
type lookups struct {
	Store
	count  int
	frozen Frozen
}

// Get implements Reader.
func (l *lookups) Get(key string) ([]byte, error) {
	if l.count++; l.count <= manyLookups {
		return l.Store.Get(key)
	}
	if l.frozen == nil {
		l.frozen = l.Freeze()
	}
	return l.frozen.Get(key)
}

// reset drops the snapshot. It must be called before anybody relies on seeing a later batch.
func (l *lookups) reset() {
	if l.frozen != nil {
		l.frozen.Close()
	}
	l.count, l.frozen = 0, nil
}
