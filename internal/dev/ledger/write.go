package ledger

import "fmt"

// Place is one key of one table.
type Place struct{ Table, Key string }

func (p Place) String() string { return p.Table + "/" + p.Key }

// Outcome is what a client was told of its write.
type Outcome int

const (
	// Pending means that there is no response yet.
	Pending Outcome = iota
	// Refused means that the response guarantees that nothing was written.
	Refused
	// Written means that the responding node applied the write, though possibly without reaching
	// its acknowledgement level.
	Written
	// Unknown means that there was no response, or one that guarantees nothing.
	Unknown
)

func (o Outcome) String() string {
	return [...]string{"pending", "refused", "written", "unknown"}[o]
}

// Write is one write of a client. The client fills in the exported fields, and must not change them
// after [Ledger.Begin].
type Write struct {
	// ID is the value that it puts, or the name of a delete. No other write has the same.
	ID      string
	Place   Place
	Deleted bool
	// Node is the node that responds. It is empty if the request may be forwarded.
	Node string
	// Receiver is the node that applies the write if it is ready. It is empty if a home node does.
	Receiver string
	// IsRemote means that the write asks for the level remote.
	IsRemote bool
	// What describes the write in reports.
	What string
	// Read is the read whose versions the write replaces. If it is nil, the write replaces whatever
	// its node has.
	Read *Observation
	// Unchanged means that the write must be refused if the key's home node has versions that Read
	// did not see.
	Unchanged bool

	// seen holds the writes that this one replaced. blind means that they are unknown, and could be
	// any write that began before the response.
	seen  []*Write
	blind bool

	begun, ended int
	outcome      Outcome
	acked        int  // nodes that had it when it was acknowledged
	persisted    bool // on disk, so it survives every process
	isConfirmed  bool // it has reached its level
	// shown means that a client has seen the write. gone means that a checkpoint found it absent.
	// missedOnce means that its outcome is unknown and one checkpoint did not find it.
	shown, gone, missedOnce bool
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

// Answer is the response to a write.
type Answer struct {
	Outcome Outcome
	// Acked counts the nodes that are known to have the write.
	Acked int
	// Previous has the values that the node held before the write. It is valid only if Told is
	// true.
	Previous []string
	Told     bool
	// Why is the error of a write that was not acknowledged.
	Why error
}

// Observation is a read of a key, and its result.
type Observation struct {
	place Place
	where string
	// must holds the writes that the read must return: those that the responding node had
	// acknowledged and not yet replaced.
	must []*Write
	seen []*Write
	// revived holds writes that had perhaps been replaced when this read happened, but are current
	// again because the replacing write was lost. The reader's causal context covers them.
	revived []*Write

	begun, ended int
}
