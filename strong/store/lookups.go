package store

// manyLookups is after how many lookups in a row more are expected.
const manyLookups = 16

// lookups is a store that serves a long series of Gets from one frozen copy. A transaction looks up its
// keys in order, and a frozen copy on disk continues from the last key where the store starts from the top.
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

// reset ends the series. It must come before anybody relies on seeing a later batch.
func (l *lookups) reset() {
	if l.frozen != nil {
		l.frozen.Close()
	}
	l.count, l.frozen = 0, nil
}
