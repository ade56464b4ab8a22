package strong

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Errors returned by calls, in addition to those of packages kv and shard. After any error other
// than ErrOutcomeUnknown, the write has not been applied and never will be.
var (
	// ErrOutcomeUnknown means that a write may or may not be applied; see [OutcomeUnknownError].
	ErrOutcomeUnknown  = kv.ErrOutcomeUnknown
	ErrLocked          = kv.ErrLocked
	ErrNoReplica       = errors.New("this node has no copy of the strong tables: connect to another node")
	ErrNotBootstrapped = errors.New("strong tables could not be bootstrapped")
	ErrTxOver          = errors.New("the transaction is over: use it only inside its function")
)

// Errors related to recovery.
var (
	ErrHasMajority = fmt.Errorf("%w: a majority of the voters is reachable, so there is nothing to recover", kv.ErrUnsupported)
	ErrSuperseded  = fmt.Errorf("%w: the other nodes have recovered the strong tables without this node's copy", kv.ErrTwoGroups)
)

// ErrCopiedDisk stops a node whose data directory is an old copy. Such a disk has lost votes and
// log entries that other nodes rely on.
var ErrCopiedDisk = errors.New("the data directory is an old copy of one that was used since")

// OutcomeUnknownError reports a write that was proposed, but whose outcome is not known.
type OutcomeUnknownError struct {
	// Session and Number identify the write. They are 0 if the event loop did not respond in time.
	Session, Number uint64
}

// Error implements error.
func (e *OutcomeUnknownError) Error() string {
	return fmt.Sprintf("%v (number %d.%d)", ErrOutcomeUnknown, e.Session, e.Number)
}

// Unwrap returns ErrOutcomeUnknown.
func (*OutcomeUnknownError) Unwrap() error { return ErrOutcomeUnknown }
