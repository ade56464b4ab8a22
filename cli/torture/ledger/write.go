package ledger

import "fmt"

// Place is one key of one table.
type Place struct{ Table, Key string }

func (p Place) String() string { return p.Table + "/" + p.Key }

// Outcome is what a client was told of its write.
type Outcome int

const (
	// Pending says that there is no answer yet.
	Pending Outcome = iota
	// Refused says that the answer promises that nothing was written.
	Refused
	// Written says that it is applied at the node that answered; perhaps it was not acknowledged at
	// its level.
	Written
	// Unknown says that no answer came, or one that promises nothing.
	Unknown
)

func (o Outcome) String() string {
	return [...]string{"pending", "refused", "written", "unknown"}[o]
}

// Write is one write of a client, who fills the exported fields. From [Ledger.Begin] on they belong
// to the ledger.
type Write struct {
	// ID is the value that it puts, or the name of a delete. No other write has the same.
	ID      string
	Place   Place
	Deleted bool
	// Node is the node that answers; empty where another one may answer in its place.
	Node string
	// What says more, for people.
	What string
	// Read is what the author had read, and replaces; nil when it replaces whatever its node holds.
	Read *Observation
	// Unchanged says that it is to be refused if the key's home holds more than Read has shown.
	Unchanged bool

	// seen are the writes of the key that the author knew of, and replaced. When it is not known
	// what a write replaced, blind says so: it may be every write that began before the answer.
	seen  []*Write
	blind bool

	begun, ended int
	outcome      Outcome
	acked        int  // nodes that had it when it was acknowledged
	kept         bool // it is on disc, and outlives every process
	// shown says that somebody has seen it, buried that a checkpoint did not find it any more,
	// doubted that its outcome is unknown and one checkpoint has not found it.
	shown, buried, doubted bool
}

func (w *Write) String() string {
	replaced := make([]string, len(w.seen))
	for i, s := range w.seen {
		replaced[i] = s.ID
	}
	text := fmt.Sprintf("[%d-%d] %s: %s, at %d nodes, replaces %v", w.begun, w.ended, w.What, w.outcome, w.acked, replaced)
	if w.blind {
		text += " and perhaps others"
	}
	return text
}

// Answer is what a client was told of its write.
type Answer struct {
	Outcome Outcome
	// Acked counts the nodes that have it for sure.
	Acked int
	// Previous are the values that the node held before, if Told.
	Previous []string
	Told     bool
	// Why is the error of a write that was not acknowledged.
	Why error
}

// Observation is a read of a key, and what it has shown.
type Observation struct {
	place Place
	where string
	// must is what the node that answers has acknowledged, and no later write there has replaced.
	must []*Write
	seen []*Write
	// revived may have been replaced for this reader, by a write that was lost since. They stand
	// again, and its token covers them.
	revived []*Write

	begun, ended int
}
