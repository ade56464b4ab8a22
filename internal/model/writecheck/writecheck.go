// Package writecheck has the input and the result of a plugin's check_write. The engine decides what to check and
// package plugins runs the check, and neither may import the other.
package writecheck

import (
	"context"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
)

// IsExportedBy reports whether a module exports check_write.
func IsExportedBy(module []byte) bool { return wasmsection.FindExport(module, "check_write") != nil }

// User is who makes a write.
type User struct {
	// Name is empty in a cluster without users. Role is the user's role in the key's space or record, or empty.
	Name, Role string
	// Claims is a JSON object with the claims of an end user's token, or empty.
	Claims    []byte
	IsEndUser bool
}

// Write is one change of a key.
type Write struct {
	Key []byte
	// Before and After are nil if the key is absent. An empty value is not nil.
	Before, After []byte
	// Expires is the result of [Expiry.Chosen], and Now the node's time. Both are in Unix milliseconds.
	Expires, Now uint64
	User         User
	// Config is the table's handler configuration, or empty.
	Config []byte
	// IsMerged says that After is the result of a merge, and not what the user has sent. The check is not told.
	IsMerged bool
}

// Result is the answer of a check.
type Result struct {
	// Refusal says why the write is refused. It is empty only if the write is accepted.
	Refusal string
	// Fuel is how much the call used.
	Fuel uint64
}

// Handler is a loaded module that may export check_write.
type Handler interface {
	// CheckWrite fills in the configuration of w. A trap is an error of the engine's type for it.
	CheckWrite(ctx context.Context, w Write) (Result, error)
}

// Outcome says what has become of a checked write. It is a label of a metric.
type Outcome string

// The outcomes.
const (
	Accepted Outcome = "accepted"
	Refused  Outcome = "refused"
	Trapped  Outcome = "trapped"
	// Postponed means that the node could not run the check.
	Postponed Outcome = "postponed"
)

// Counts has the number of attempts at writes with each outcome. The zero Counts is ready, and safe for concurrent use.
type Counts struct{ accepted, refused, trapped, postponed atomic.Uint64 }

// Of returns the counter of an outcome.
func (c *Counts) Of(o Outcome) *atomic.Uint64 {
	switch o {
	case Accepted:
		return &c.accepted
	case Refused:
		return &c.refused
	case Trapped:
		return &c.trapped
	case Postponed:
	}
	return &c.postponed
}

// The kinds of the events that report a refusal for which the plugin may be to blame.
const (
	// TrapEvent is for a trap in a check, or in a merge that precedes the commit of a write.
	TrapEvent = "write refused: the plugin has trapped on it"
	// FailureEvent is for a handler's error in such a merge.
	FailureEvent = "write refused: the handler cannot merge it"
)

// MissedEvent is the kind of event for a node that hears of a new check after it has accepted writes.
const MissedEvent = "writes were accepted unchecked, because this node was cut off when the plugin was activated"
