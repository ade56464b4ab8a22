package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
)

// Get returns a copy of a key's value, ErrNotFound, a *Damage if it is corrupt, or an error of
// the file system.
func (s *Store) Get(key []byte) ([]byte, error) {
	if s.mayBeInBlob(key) {
		return s.getSeparated(key)
	}
	if !s.reading.TryRLock() {
		return nil, ErrClosed
	}
	defer s.reading.RUnlock()
	value, closer, err := s.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return nil, ErrNotFound
	case isTransient(err):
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

// Lookups calls use with a function that is Get on a snapshot. A series of nearby keys costs far less than a Get for each.
// After one failure, all later lookups fail. Close waits for use to return.
func (s *Store) Lookups(use func(get func(key []byte) ([]byte, error))) {
	if !s.reading.TryRLock() {
		use(func([]byte) ([]byte, error) { return nil, ErrClosed })
		return
	}
	defer s.reading.RUnlock()
	keys, _ := s.db.NewIter(&pebble.IterOptions{UseL6Filters: true}) // fails only for invalid options
	defer func() { _ = keys.Close() }()
	var failure error
	use(func(key []byte) ([]byte, error) {
		if failure != nil {
			return nil, failure
		}
		value, isFound, err := seekValue(keys, key)
		switch {
		case err != nil:
			failure = s.explainRead(err, key, after(key))
			return nil, failure
		case !isFound:
			return nil, ErrNotFound
		}
		return value, nil
	})
}

// getSeparated is Get for a value that may be in a blob file. It reads through valueAt, which recovers from panics.
func (s *Store) getSeparated(key []byte) (value []byte, err error) {
	s.Lookups(func(get func([]byte) ([]byte, error)) { value, err = get(key) })
	return value, err
}

// seekValue returns a copy of a key's value. It skips the sstables whose Bloom filters lack the key.
func seekValue(keys *pebble.Iterator, key []byte) (value []byte, isFound bool, err error) {
	isFound = keys.SeekPrefixGE(key) // the prefix is the whole key, so no other key matches
	if isFound {
		value, err = valueAt(keys)
	}
	return bytes.Clone(value), isFound, cmp.Or(err, keys.Error())
}

// explainRead classifies an iterator's error for a key range.
func (s *Store) explainRead(err error, from, to []byte) error {
	switch {
	case err == nil:
		return nil
	case isTransient(err):
		return fmt.Errorf("read: %w", err)
	default:
		return &Damage{Dir: s.dir, Lost: []Span{{From: from, To: to}}, Err: err}
	}
}

// Scan visits each key in [from, to) in ascending order, on a snapshot. A nil bound is open. The
// key and value are valid only during the call of the callback. An error from the callback stops
// the scan and is returned.
//
// Scan skips corrupt ranges, and lists them in a *Damage at the end. The store remains usable, but
// the lost data does not come back, and Pebble keeps trying to compact it. It is best to copy what
// is readable to a new store; see SetAside.
func (s *Store) Scan(from, to []byte, do func(key, value []byte) error) error {
	if !s.reading.TryRLock() {
		return ErrClosed
	}
	defer s.reading.RUnlock()
	// This iterator pins the snapshot and is never moved; its clones do the reading. A Pebble
	// snapshot would work too, but closing one takes the manifest lock, which a failed disk may
	// hold forever.
	view, err := s.db.NewIter(nil)
	if err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	defer func() { _ = view.Close() }()
	next := slices.Clone(from)
	var damage *Damage
	for {
		err := s.scanRange(view, &next, to, do)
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
		lost := Span{From: slices.Clone(next)}
		if lost.To, err = findReadable(view, next, to); err != nil {
			return fmt.Errorf("scan: %w", err)
		}
		damage.Lost = append(damage.Lost, lost)
		if next = slices.Clone(lost.To); next == nil || bytes.Equal(next, to) {
			return damage
		}
	}
}

// unreadableError means that scanRange reached corrupt data.
type unreadableError struct{ err error }

func (e *unreadableError) Error() string { return e.err.Error() }

// scanRange passes the keys in [*next, to) to the callback. It advances *next past the keys that
// the callback has seen.
func (s *Store) scanRange(view *pebble.Iterator, next *[]byte, to []byte, do func(key, value []byte) error) error {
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

// unreadable classifies an iterator's error for scanRange.
func unreadable(err error) error {
	switch {
	case err == nil:
		return nil
	case isTransient(err):
		return fmt.Errorf("scan: %w", err)
	default:
		return &unreadableError{err}
	}
}

// findReadable returns the first readable key in the range (bad, to), or the upper bound if there
// is none. The lost range ends with an sstable block, but Pebble does not say where. findReadable
// therefore does a binary search, treating keys as numbers.
func findReadable(view *pebble.Iterator, bad, to []byte) ([]byte, error) {
	width := max(len(bad), len(to), 64) + 1
	number := func(key []byte) *big.Int {
		return new(big.Int).SetBytes(append(slices.Clone(key), make([]byte, width-len(key))...))
	}
	low, high := number(bad), new(big.Int).Lsh(big.NewInt(1), uint(8*width))
	if to != nil {
		high = number(to)
	}
	// The search stops when the distance between low and high has at most this many bits. Such a
	// gap is too small to hold another key as long as those at its ends.
	enough := 1
	found := to
	for new(big.Int).Sub(high, low).BitLen() > enough {
		middle := new(big.Int).Add(low, high)
		middle.Rsh(middle, 1)
		first, err := firstFrom(view, bytes.TrimRight(middle.FillBytes(make([]byte, width)), "\x00"), to)
		if isTransient(err) {
			return nil, err
		}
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
	return found, nil
}

// firstFrom returns the first key in [from, to), or nil. It uses a new iterator, because one that
// has hit corruption may report it again for keys beyond all sstables.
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
	return view.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: from, UpperBound: to, UseL6Filters: true}})
}

// after returns the immediate successor of key.
func after(key []byte) []byte { return append(slices.Clip(key), 0) }

// isTransient reports whether a read failed without showing that anything is wrong with the data: for
// lack of resources or permissions, or with an I/O error. Such a fault may pass, so it is never a Damage,
// on which callers replace the store.
func isTransient(err error) bool {
	errno, isOfSystem := errors.AsType[syscall.Errno](err)
	return isOfSystem && !errors.Is(errno, fs.ErrNotExist)
}
