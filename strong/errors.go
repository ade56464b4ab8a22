package strong

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Errors of calls, beside those of packages kv and shard. After any but ErrOutcomeUnknown a write
// is not applied, and never will be.
var (
	// ErrOutcomeUnknown comes as an *OutcomeUnknownError.
	ErrOutcomeUnknown  = kv.ErrOutcomeUnknown
	ErrLocked          = kv.ErrLocked
	ErrNoReplica       = errors.New("this node has no copy of the consistent tables: ask another one")
	ErrNotBootstrapped = errors.New("consistent tables could not be founded")
	ErrTxOver          = errors.New("the transaction is over: use it only inside its function")
)

// Errors about recoveries.
var (
	ErrHasMajority = fmt.Errorf("%w: a majority of the voters is there, so nothing is to be recovered", kv.ErrUnsupported)
	ErrSuperseded  = fmt.Errorf("%w: the others have recovered the consistent tables without this node's copy", kv.ErrTwoGroups)
)

// ErrCopiedDisk stops a node. Such a disc has forgotten votes and entries that others rely on.
var ErrCopiedDisk = errors.New("the data directory is an old copy of one that was used since")

// OutcomeUnknownError is about a write that was proposed, and whose end is not known.
type OutcomeUnknownError struct {
	// Session and Number name the write. They are 0 if the node could not be asked for them.
	Session, Number uint64
}

// Error implements error.
func (e *OutcomeUnknownError) Error() string {
	return fmt.Sprintf("%v (number %d.%d)", ErrOutcomeUnknown, e.Session, e.Number)
}

// Unwrap makes it an ErrOutcomeUnknown.
func (*OutcomeUnknownError) Unwrap() error { return ErrOutcomeUnknown }
