package shard

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Errors caused by a request.
var (
	ErrTooLarge   = kv.ErrTxnTooLarge
	ErrBadRequest = errors.New("bad request")
	// ErrCompacted is returned as a *CompactedError.
	ErrCompacted = kv.ErrCompacted
)

// Errors that stop a replica.
var (
	ErrUnknownEntry = errors.New("other nodes have written data that this release cannot read: upgrade this node")
	ErrBrokenLog    = errors.New("the log cannot be used: start this node with an empty data directory")
	// ErrLostEntries means that the disk is an old copy, or does not honour syncs.
	ErrLostEntries = errors.New("the log lacks entries that this replica has acknowledged")
)

// CompactedError reports that the requested changes are no longer in the change log.
type CompactedError struct {
	// Version is where to resume. A scan at this or a later version, followed by a watch from the
	// version of that scan, misses nothing.
	Version Version
}

// Error implements error.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("%v: scan at version %d or later, and watch from there", ErrCompacted, e.Version)
}

// Unwrap returns ErrCompacted.
func (*CompactedError) Unwrap() error { return ErrCompacted }
