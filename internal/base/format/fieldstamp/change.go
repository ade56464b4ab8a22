// Package fieldstamp records when each field of a document was last changed.
//
// A merged value has the time of its latest edit, whatever that edit changed. So the times of two versions
// do not say which of them has the newer price. A handler can list what an edit changed, as hashes of places
// and values. The node that accepts the edit adds the time, and the version carries these stamps. Later merges
// pass them to the handler, which lets the side win whose value matches the stamp.
//
// Only the handler knows what the hashes stand for.
//
// A stamp may also name its writer, so that the node can tell that person if the change is lost (writers.go).
package fieldstamp

import (
	"errors"

	"github.com/kvnode/kvnode/clock"
)

// ErrNotListed means that a handler lists no changes for an edit, at any node. It has refused, or trapped.
var ErrNotListed = errors.New("the handler has not listed the changes")

// Kind says what an edit did at a place. The first three numbers are those of the plugin ABI.
type Kind uint8

// The kinds of changes.
const (
	// Changed means that the place has another value.
	Changed Kind = iota
	// Added means that the base did not have the place.
	Added
	// Removed means that only the base had the place.
	Removed
	// Edited means that the place has a value whose edits are merged, such as a sum. No handler gets such a stamp.
	Edited
)

// Change is one difference between an edit's base and its value.
type Change struct {
	// Place and Value are the handler's hashes of a place and of its new value.
	Place, Value uint64
	Kind         Kind
}

// Stamp is a change with its time.
type Stamp struct {
	Change

	// Time is the time of the edit. A write that is retried gets a later time with each attempt, and
	// Earliest is the earliest time that any of them can have; but see List.ForEdit.
	Time, Earliest clock.Timestamp
	// Writer is empty if the write had no author.
	Writer string
	// Origin is set only for the kind Edited.
	Origin Origin
}
