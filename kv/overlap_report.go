package kv

import (
	"context"
	"encoding/json"
	"time"
)

// MaxOverlapReports bounds the reports that a person is shown at a time, and those that one call dismisses.
const MaxOverlapReports = 200

// OverlapReporter tells people of the overlaps of their own edits. A person is a user, or a device if the cluster has no users.
type OverlapReporter interface {
	// OverlapReports returns the newest of a person's reports that are not dismissed, oldest first.
	OverlapReports(ctx context.Context, of Person) ([]OverlapReport, error)
	// DismissOverlapReports hides reports on all nodes, and so from all of the person's devices. It needs only their ID and Order.
	DismissOverlapReports(ctx context.Context, of Person, reports ...OverlapReport) error
}

// Person names whose reports are meant. For a client, the zero Person is its own user or device, and only an
// administrator may name another.
type Person struct {
	User string `json:"user,omitempty"`
	// Device is the ID of a device, in hexadecimal. It counts only without a User.
	Device string `json:"device,omitempty"`
}

// OverlapOutcome says what has become of a person's change.
type OverlapOutcome string

// The outcomes.
const (
	// OverlapLost means that the merged value lacks the change.
	OverlapLost OverlapOutcome = "lost"
	// OverlapWon means that the change has replaced that of somebody else.
	OverlapWon OverlapOutcome = "won"
	// OverlapMerged means that the merged value differs from what either had, and may lack a part of the change. The
	// report then has the newer change as its Winner.
	OverlapMerged OverlapOutcome = "merged"
)

// OverlapReport tells a person that somebody else has changed the same place. It is kept for 90 days.
type OverlapReport struct {
	// ID identifies the report. One that takes its place has the same ID and a higher Order.
	ID    string `json:"id"`
	Order int64  `json:"order"`
	Table string `json:"table"`
	Key   string `json:"key"`
	// Place is a path such as ["cards",{"id":"c7"},"due"], with the index of an element that has no ID. It is [] for
	// the whole value. In a text it has the number of a line.
	Place json.RawMessage `json:"place"`
	// RepeatedID says that another element of the document has the last ID of Place too, or one in the removed value.
	RepeatedID bool `json:"repeated_id,omitempty"`
	// Pointer is the place as in Entry.Overlaps, at the time of the merge.
	Pointer string         `json:"pointer"`
	Outcome OverlapOutcome `json:"outcome"`
	// Base is what both had read there. It is nil if that was nothing.
	Base   json.RawMessage `json:"base,omitempty"`
	Loser  OverlapSide     `json:"loser"`
	Winner OverlapSide     `json:"winner"`
	// Text says that the key's value is not JSON. The report then has its lines as JSON strings.
	Text bool `json:"text,omitempty"`
	// Cut says that the report has no values, because one is binary or above 256 KiB.
	Cut bool `json:"cut,omitempty"`
	// Shape is that of the place and the values, if the table's plugin had one at the time of the merge.
	Shape int `json:"shape,omitempty"`
	// Conflict is the ID of the entry in the journal of conflicts, which has the whole values.
	Conflict string `json:"conflict"`
}

// OverlapSide is one of the two changes of an [OverlapReport].
type OverlapSide struct {
	// Person and Time are zero if it is not known who has made the change.
	Person
	Time time.Time `json:"time,omitzero"`
	// Value is what the side had at the place. It is nil if Removed is set.
	Value   json.RawMessage `json:"value,omitempty"`
	Removed bool            `json:"removed,omitempty"`
	// MovedTo is nil, or the other place to which the side has moved the element.
	MovedTo json.RawMessage `json:"moved_to,omitempty"`
}
