package disk

import (
	"bytes"
	"cmp"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// maxSpareValueBytes is the largest value after which a view keeps its iterator. That holds the value's block, outside
// the cache's budget, and a busy node has many views.
const maxSpareValueBytes = 256 << 10

// View is a snapshot of a store. It pins the files and memory that it needs until it or the store
// is closed. It is safe for concurrent use.
type View struct {
	store *Store

	mu sync.Mutex // guards what follows
	// keys pins the snapshot and is never moved, as in Scan. It is nil once the view is closed.
	keys *pebble.Iterator
	// spare is the iterator of the last Get, or nil. It has the blocks loaded that a Get of a
	// nearby key needs.
	spare *pebble.Iterator
}

// View returns a snapshot of the store. If the store is closed, so is the view.
func (s *Store) View() *View {
	v := &View{store: s}
	if s.reading.TryRLock() {
		defer s.reading.RUnlock()
		v.keys, _ = s.db.NewIter(nil) // fails only for invalid options
		s.views.Store(v, nil)
	}
	return v
}

// Get returns a copy of a key's value, or ErrNotFound. It is quickest for keys in ascending order.
func (v *View) Get(key []byte) ([]byte, error) {
	if !v.store.reading.TryRLock() {
		return nil, ErrClosed
	}
	defer v.store.reading.RUnlock()
	keys, err := v.borrow()
	if err != nil {
		return nil, err
	}
	value, isFound, err := seekValue(keys, key)
	if err != nil {
		_ = keys.Close()
		return nil, v.store.explainRead(err, key, after(key))
	}
	if v.giveBack(keys, len(value)); !isFound {
		return nil, ErrNotFound
	}
	return value, nil
}

// Walk visits the keys in [from, to) until visit returns false. The key and value are valid only
// during the call. Unlike Scan, it stops at the first corruption.
func (v *View) Walk(from, to []byte, backwards bool, visit func(key, value []byte) bool) error {
	if !v.store.reading.TryRLock() {
		return ErrClosed
	}
	defer v.store.reading.RUnlock()
	if bytes.Compare(from, to) >= 0 {
		return nil
	}
	keys, err := v.clone(from, to)
	if err != nil {
		return err
	}
	defer func() { _ = keys.Close() }()
	first, next := keys.First, keys.Next
	if backwards {
		first, next = keys.Last, keys.Prev
	}
	for ok := first(); ok; ok = next() {
		var value []byte
		if value, err = valueAt(keys); err != nil || !visit(keys.Key(), value) {
			break
		}
	}
	return v.store.explainRead(cmp.Or(err, keys.Error()), from, to)
}

// Close releases the view. Later reads return ErrClosed.
func (v *View) Close() {
	if v.store.reading.TryRLock() { // this fails if the store is closing, which releases the view itself
		defer v.store.reading.RUnlock()
		v.release()
	}
}

func (v *View) clone(from, to []byte) (*pebble.Iterator, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.keys == nil {
		return nil, ErrClosed
	}
	return clone(v.keys, from, to)
}

func (v *View) borrow() (*pebble.Iterator, error) {
	v.mu.Lock()
	keys := v.spare
	v.spare = nil
	v.mu.Unlock()
	if keys != nil {
		return keys, nil
	}
	return v.clone(nil, nil)
}

func (v *View) giveBack(keys *pebble.Iterator, valueBytes int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.keys == nil || v.spare != nil || valueBytes > maxSpareValueBytes {
		_ = keys.Close()
		return
	}
	v.spare = keys
}

func (v *View) release() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.spare != nil {
		_ = v.spare.Close()
		v.spare = nil
	}
	if v.keys != nil {
		_ = v.keys.Close()
		v.keys = nil
		v.store.views.Delete(v)
	}
}
