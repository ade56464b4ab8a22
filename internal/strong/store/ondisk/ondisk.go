// Package ondisk implements the store of strong tables on top of a data directory.
package ondisk

import (
	"bytes"
	"errors"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// opBytes estimates the size of a change in a batch, apart from its key and value.
const opBytes = 32

// Store is the part of a disk.Store whose keys start with Prefix. It is safe for concurrent use.
type Store struct {
	Disk   *disk.Store
	Prefix string
	// Throttle, unless it is nil, is told the sizes of the rows.
	Throttle *store.Throttle
}

var _ store.Store = Store{}

// Get implements store.Reader.
func (s Store) Get(key string) ([]byte, error) { return orAbsent(s.Disk.Get(s.key(key))) }

func orAbsent(value []byte, err error) ([]byte, error) {
	if errors.Is(err, disk.ErrNotFound) {
		return nil, nil
	}
	return value, err
}

// Scan implements store.Reader.
func (s Store) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	f := s.Freeze()
	defer f.Close()
	return f.Scan(from, to, order, visit)
}

// Freeze implements store.Store.
func (s Store) Freeze() store.Frozen { return frozen{s, s.Disk.View()} }

// Write commits a batch. The rows of a Lift pass through memory, and must fit into one disk.Batch.
func (s Store) Write(batch store.Batch) error {
	size := 0
	for _, op := range batch.Ops {
		size += opBytes + len(s.Prefix) + len(op.Key) + len(op.Value) + len(op.Tail)
		s.Throttle.Note(len(op.Value))
	}
	return s.Disk.Build(size, batch.Sync, func(b *disk.Batch) error { return s.fill(b, batch.Ops) })
}

func (s Store) fill(b *disk.Batch, ops []store.Op) error {
	key := []byte(s.Prefix)
	for _, op := range ops {
		switch key = append(key[:len(s.Prefix)], op.Key...); {
		case op.Kind == store.Lift:
			if err := s.lift(b, op); err != nil {
				return err
			}
		case op.Kind == store.Clear:
			b.DeleteRange(key, s.key(op.To))
		case op.Value == nil:
			b.Delete(key)
		default:
			b.SetJoined(key, op.Value, op.Tail)
		}
	}
	return nil
}

func (s Store) lift(b *disk.Batch, op store.Op) error {
	return s.Scan(op.Key, op.To, store.Ascending, func(key string, value []byte) bool {
		b.Set(s.key(key[len(op.Key):]), value)
		return true
	})
}

func (s Store) key(key string) []byte { return []byte(s.Prefix + key) }

type frozen struct {
	store Store
	*disk.View
}

func (f frozen) Get(key string) ([]byte, error) {
	value, err := orAbsent(f.View.Get(f.store.key(key)))
	f.store.Throttle.Note(len(value))
	return value, err
}

func (f frozen) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	return f.Walk(f.store.key(from), f.store.key(to), order == store.Descending, func(key, value []byte) bool {
		f.store.Throttle.Note(len(value))
		return visit(string(key[len(f.store.Prefix):]), bytes.Clone(value))
	})
}
