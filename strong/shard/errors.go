package shard

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Errors about what was asked.
var (
	ErrTooLarge   = kv.ErrTxnTooLarge
	ErrBadRequest = errors.New("bad request")
	// ErrCompacted comes as a *CompactedError.
	ErrCompacted = kv.ErrCompacted
)

// Errors that stop a replica.
var (
	ErrUnknownEntry = errors.New("the others have written what this release cannot read: upgrade this node")
	ErrBrokenLog    = errors.New("the log cannot be used: start this node with an empty data directory")
	// ErrLostEntries is about a disc that is an old copy, or does not really sync.
	ErrLostEntries = errors.New("the log lacks entries that this replica has confirmed")
)

// CompactedError says that changes were asked for which the change log no longer has.
type CompactedError struct {
	// Version is where to go on: a scan at this version or a later one, and a watch from the version
	// of that scan, miss nothing.
	Version Version
}

// Error implements error.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("%v: scan at version %d or later, and watch from there", ErrCompacted, e.Version)
}

// Unwrap makes it an ErrCompacted.
func (*CompactedError) Unwrap() error { return ErrCompacted }
