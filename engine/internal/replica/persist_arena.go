package replica

import "slices"

// arenaBytes is enough for some hundred small writes. A larger batch amortizes its allocations anyway.
const arenaBytes = 256 << 10

// Arena is memory for the encodings of one batch, which the next batch reuses. What does not fit is allocated as
// usual, and so is everything if the Arena is nil. The zero value is ready.
type Arena struct{ used []byte }

// Room returns an empty slice to append to. The result of that must go to Take before the next call.
func (a *Arena) Room() []byte {
	if a == nil {
		return nil
	}
	if a.used == nil {
		a.used = make([]byte, 0, arenaBytes)
	}
	return a.used[len(a.used):]
}

// Take reserves what was appended to the result of Room, and returns it. It is valid until Reset.
func (a *Arena) Take(b []byte) []byte {
	if room := a.Room(); len(b) > 0 && len(b) <= cap(room) && &b[0] == &room[:1][0] {
		a.used = a.used[:len(a.used)+len(b)]
	}
	return slices.Clip(b)
}

// Reset frees the room for the next batch.
func (a *Arena) Reset() { a.used = a.used[:0] }
