package clock

import "errors"

var (
	// ErrBadActor is returned for text or bytes that are not a valid actor.
	ErrBadActor = errors.New("bad actor: an actor is 16 bytes or 32 hexadecimal digits")
	// ErrBadClock is returned for bytes that are not the canonical encoding of a clock.
	ErrBadClock = errors.New("bad clock encoding")
)
