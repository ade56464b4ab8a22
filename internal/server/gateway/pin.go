package gateway

// A response that is written straight from a value keeps that value in memory, even if its key is
// overwritten or deleted meanwhile. So a large value is reserved for as long as responses refer to
// it, but only once, however many they are.

import (
	"bytes"
	"context"
	"sync"
)

// Origin says where the bytes of a value come from.
type Origin int

const (
	// Stored bytes are the store's own, so it costs nothing to wait for room.
	Stored Origin = iota
	// Copied bytes were allocated for this request. Nothing would count them during a wait.
	Copied
	// Reserved bytes are never refused, as when the pin replaces a reservation of the store.
	Reserved
)

// Pin is the reservation of what one response refers to. The zero Pin holds nothing.
type Pin struct {
	admission  *Admission
	value      *pinnedValue
	otherBytes int64
}

// pins indexes the pinned values. If a key has several of one size, it finds only the latest.
type pins struct {
	mu     sync.Mutex // guards values, and numPins of each
	values map[pinKey]*pinnedValue
}

type pinKey struct {
	key  string
	size int
}

type pinnedValue struct {
	key     pinKey
	bytes   []byte
	numPins int
}

// PinnedCopy returns a pinned value that equals this value of the key, or else the value itself. With
// it, concurrent reads of a store that returns copies keep only one.
func (a *Admission) PinnedCopy(key string, value []byte) []byte {
	a.pins.mu.Lock()
	pinned := a.pins.values[pinKey{key, len(value)}]
	a.pins.mu.Unlock()
	if pinned != nil && len(value) > 0 && bytes.Equal(pinned.bytes, value) {
		return pinned.bytes
	}
	return value
}

// Pin reserves a key's value unless it is pinned already, and otherBytes besides, until Release.
func (a *Admission) Pin(ctx context.Context, key string, value []byte, otherBytes int64, origin Origin) (Pin, error) {
	p := Pin{admission: a, value: a.pins.find(key, value), otherBytes: otherBytes}
	size := otherBytes
	if p.value == nil {
		size += int64(len(value))
	}
	if origin == Reserved {
		a.memory.Force(size)
	} else if err := a.reserve(ctx, size, origin == Stored); err != nil {
		p.otherBytes = 0
		p.Release()
		return Pin{}, err
	}
	if p.value == nil {
		var isNew bool
		if p.value, isNew = a.pins.add(key, value); !isNew {
			a.memory.Release(int64(len(value)))
		}
	}
	return p, nil
}

// Bytes returns the memory that the pin keeps in use, alone or with others.
func (p Pin) Bytes() int64 {
	if p.value == nil {
		return 0
	}
	return p.otherBytes + int64(len(p.value.bytes))
}

// Release ends the pin. Call it exactly once.
func (p Pin) Release() {
	if p.value != nil {
		p.admission.memory.Release(p.otherBytes + p.admission.pins.remove(p.value))
	}
}

// find adds a pin to a value that has one, and otherwise returns nil.
func (ps *pins) find(key string, value []byte) *pinnedValue {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.findLocked(key, value)
}

func (ps *pins) findLocked(key string, value []byte) *pinnedValue {
	v := ps.values[pinKey{key, len(value)}]
	if v == nil || len(value) > 0 && &v.bytes[0] != &value[0] {
		return nil
	}
	v.numPins++
	return v
}

// add adds a pin to a value, which another request may have pinned since find.
func (ps *pins) add(key string, value []byte) (_ *pinnedValue, isNew bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if v := ps.findLocked(key, value); v != nil {
		return v, false
	}
	v := &pinnedValue{key: pinKey{key, len(value)}, bytes: value, numPins: 1}
	ps.values[v.key] = v
	return v, true
}

// remove removes one pin, and returns the bytes that this frees.
func (ps *pins) remove(v *pinnedValue) int64 {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if v.numPins--; v.numPins > 0 {
		return 0
	}
	if ps.values[v.key] == v {
		delete(ps.values, v.key)
	}
	return int64(len(v.bytes))
}
