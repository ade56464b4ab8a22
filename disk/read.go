package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
)

// Get returns a copy of a key's value, ErrNotFound, or a *Damage when it cannot be read.
func (s *Store) Get(key []byte) ([]byte, error) {
	if s.isQueued(key) {
		return s.getQueued(key)
	}
	if !s.reading.TryRLock() {
		return nil, ErrClosed
	}
	defer s.reading.RUnlock()
	value, closer, err := s.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return nil, ErrNotFound
	case isPassing(err):
		return nil, fmt.Errorf("get: %w", err)
	case err != nil:
		return nil, &Damage{Dir: s.dir, Lost: []Span{{From: key, To: after(key)}}, Err: err}
	}
	value = slices.Clone(value)
	if err := closer.Close(); err != nil {
		return nil, fmt.Errorf("get: %w", err)
	}
	return value, nil
}

// Scan calls do for each key from one, included, to another, excluded, in ascending order, as they are when it begins.
// A nil from is the first key, a nil to the end. Key and value are do's until it returns; an error from it ends the scan
// and is returned.
//
// What is damaged is left out, and named by a *Damage at the end. The store goes on with it, but what is lost stays
// lost, and Pebble tries to merge it again and again: it is best to begin anew with what can be read, see SetAside.
func (s *Store) Scan(from, to []byte, do func(key, value []byte) error) error {
	if !s.reading.TryRLock() {
		return ErrClosed
	}
	defer s.reading.RUnlock()
	// One iterator fixes what is seen, and is never moved: the others are its clones. A snapshot would do the same, but
	// to close one waits for the list of tables, which a disk that fails may hold for ever.
	view, err := s.db.NewIter(nil)
	if err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	defer func() { _ = view.Close() }()
	next := slices.Clone(from)
	var damage *Damage
	for {
		err := s.run(view, &next, to, do)
		var met *unreadableError
		switch {
		case errors.As(err, &met):
		case err == nil && damage != nil:
			return damage
		default:
			return err
		}
		if damage == nil {
			damage = &Damage{Dir: s.dir, Err: met.err}
		}
		lost := Span{From: slices.Clone(next), To: findReadable(view, next, to)}
		damage.Lost = append(damage.Lost, lost)
		if next = slices.Clone(lost.To); next == nil || bytes.Equal(next, to) {
			return damage
		}
	}
}

// unreadableError ends a run over keys where the disk does not give back what was written.
type unreadableError struct{ err error }

func (e *unreadableError) Error() string { return e.err.Error() }

// run calls do for the keys from next on, and leaves the first key there that do has not seen.
func (s *Store) run(view *pebble.Iterator, next *[]byte, to []byte, do func(key, value []byte) error) error {
	keys, err := clone(view, *next, to)
	if err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	defer func() { _ = keys.Close() }()
	at := slices.Clone(*next)
	defer func() { *next = at }()
	for ok := keys.First(); ok; ok = keys.Next() {
		select {
		case <-s.closing:
			return ErrClosed
		default:
		}
		value, err := valueAt(keys)
		if err != nil {
			return unreadable(err)
		}
		if err := do(keys.Key(), value); err != nil {
			return err
		}
		at = append(append(at[:0], keys.Key()...), 0)
	}
	return unreadable(keys.Error())
}

// unreadable returns what an error of an iterator means for a run.
func unreadable(err error) error {
	switch {
	case err == nil:
		return nil
	case isPassing(err):
		return fmt.Errorf("scan: %w", err)
	default:
		return &unreadableError{err}
	}
}

// findReadable returns the first key behind an unreadable one that can be read again, or to if there is none. It takes
// keys for numbers and halves the distance: what is lost ends with a block of a table, and Pebble does not say where.
func findReadable(view *pebble.Iterator, bad, to []byte) []byte {
	width := max(len(bad), len(to), 64) + 1
	number := func(key []byte) *big.Int {
		return new(big.Int).SetBytes(append(slices.Clone(key), make([]byte, width-len(key))...))
	}
	low, high := number(bad), new(big.Int).Lsh(big.NewInt(1), uint(8*width))
	if to != nil {
		high = number(to)
	}
	// A distance of so many bits, or fewer, is too small for keys that are as long as the two at its ends.
	enough := 1
	found := to
	for new(big.Int).Sub(high, low).BitLen() > enough {
		middle := new(big.Int).Add(low, high)
		middle.Rsh(middle, 1)
		first, err := firstFrom(view, bytes.TrimRight(middle.FillBytes(make([]byte, width)), "\x00"), to)
		if err != nil {
			low = middle
			continue
		}
		high = middle
		if first != nil {
			found = first
			enough = max(1, 8*(width-1-max(len(bad), len(first))))
		}
	}
	return found
}

// firstFrom returns the first key from one on, or nil if there is none. It takes an iterator of its own: one that has met
// damage may report it again for keys behind all tables.
func firstFrom(view *pebble.Iterator, from, to []byte) (key []byte, err error) {
	keys, err := clone(view, from, to)
	if err != nil {
		return nil, err
	}
	if keys.First() {
		key = slices.Clone(keys.Key())
		_, err = valueAt(keys)
	}
	return key, errors.Join(err, keys.Close())
}

func clone(view *pebble.Iterator, from, to []byte) (*pebble.Iterator, error) {
	return view.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: from, UpperBound: to}})
}

// after returns the key that follows directly.
func after(key []byte) []byte { return append(slices.Clip(key), 0) }

// isPassing tells whether the process, not the disk, is why something could not be read.
func isPassing(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}
