package replica

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Errors returned by writes. The replica is unchanged.
var (
	// ErrConflict rejects a conditional write because the key's versions are not the ones that the
	// client read.
	ErrConflict = kv.ErrConflict
	// ErrBehind wraps ErrConflict for a client that has read changes which have not arrived here
	// yet. The write may succeed once they have.
	ErrBehind = fmt.Errorf("%w, or what was read has not arrived here yet", ErrConflict)
	// ErrTooManySiblings rejects a write that would add a sibling, and replace none, to a key that
	// is at its limit.
	ErrTooManySiblings = kv.ErrTooManySiblings
	// ErrContextAhead rejects a context that includes mutations of this replica's actor which it
	// never made.
	ErrContextAhead = errors.New("context is ahead of the replica that it names")
)

// Errors returned for messages from peers. The replica is unchanged.
var (
	// ErrOwnActor means that a peer knows mutations of this replica's actor which this replica
	// never made. That is impossible while actors are unique, so the caller must switch to a new
	// actor and raise an alarm.
	ErrOwnActor = errors.New("peer knows mutations of this actor that were never made here")
	// ErrStale means that a transfer cannot continue: the sender no longer knows which keys have
	// changed since it began, or the receiver has started another. The data received so far is
	// kept, and a new transfer picks up from there.
	ErrStale = errors.New("transfer is stale and must be restarted")
	// ErrMalformed means that a message cannot be decoded or contradicts itself.
	ErrMalformed = errors.New("malformed replica message")
)
