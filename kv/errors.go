package kv

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
)

// Errors in the request. Repeating it unchanged will not help.
var (
	ErrBadTableName  = errors.New("bad table name: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit")
	ErrBadOption     = errors.New("bad table option")
	ErrBadKey        = errors.New("bad key: a key has 1 to 1024 bytes")
	ErrValueTooLarge = errors.New("value too large: a value has at most 8 MiB; store larger things in parts")
	ErrBadPattern    = errors.New("bad pattern")
	ErrBadContext    = errors.New("bad context: pass the context that a read of this key returned, or pass none")
	ErrBadModule     = errors.New("bad module")
	// ErrModuleTooLarge wraps ErrBadModule.
	ErrModuleTooLarge = fmt.Errorf("%w: a module has at most 16 MiB; strip it of debug information, or leave libraries out", ErrBadModule)
	ErrBadResolution  = errors.New("bad resolution")
	// ErrBadSiblings refuses KV.Siblings that would not form a conflict, or that the table would
	// not show.
	ErrBadSiblings = errors.New("bad siblings")
	ErrBadLimits   = errors.New("bad limits of a handler")
	// ErrBadCheck refuses the check report that accompanies a module.
	ErrBadCheck = errors.New("bad check report: give the one that 'kvnode plugin check' has written for this very module, at most 16 KiB of JSON")
	// ErrBuiltinName refuses to install a module under the name of a built-in handler.
	ErrBuiltinName   = errors.New("this name belongs to a built-in handler: install the module under another name, and give that to 'kvnode plugin activate'")
	ErrBadPluginName = errors.New("bad plugin name: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit")
	// ErrBadTTL refuses a time to live or an expiry time.
	ErrBadTTL = errors.New("bad time to live: use seconds, a time from 1ms to 100 years such as 30m, 12h or 7d, or none")
	// ErrBadToken refuses a page cursor or the resume token of a watch.
	ErrBadToken = errors.New("bad token")
	// ErrNotOwner refuses a key of an owned table that does not start with the name of the node or
	// read replica and a slash.
	ErrNotOwner = errors.New("not the owner")
	// ErrInvalidValue refuses a value that breaks TableOptions.Schema. The error that wraps it names
	// the JSON Pointer and the rule.
	ErrInvalidValue = errors.New("invalid value")
	// ErrBadBackup refuses a file that is not a backup, is damaged or truncated, or has a newer
	// format.
	ErrBadBackup = errors.New("bad backup")
)

// Errors about what exists or does not exist.
var (
	ErrNotFound    = errors.New("key not found")
	ErrNoTable     = errors.New("no such table: create it with 'kvnode table create'")
	ErrTableExists = errors.New("table exists with other options")
	ErrNoPlugin    = errors.New("no such plugin: install it with 'kvnode plugin install'")
	ErrNoHandler   = errors.New("the table has no handler: activate one with 'kvnode plugin activate'")
	// ErrAmbiguous refuses a name or SHA-256 prefix that matches several modules where one is
	// needed.
	ErrAmbiguous = errors.New("this names several modules: give NAME@NUMBER as 'kvnode plugin ls' shows it")
	// ErrPluginInUse refuses to remove a module that is a table's handler or shadow.
	ErrPluginInUse = errors.New("the module is in use: activate another one first, or end the shadow with 'kvnode plugin activate TABLE --shadow --off'")
	ErrNoShadow    = errors.New("the table has no shadow: start one with 'kvnode plugin activate TABLE PLUGIN --shadow'")
	// ErrNoEarlier refuses a rollback when no earlier handler was activated, or none is still
	// installed.
	ErrNoEarlier  = errors.New("no earlier handler to go back to: activate one by its SHA-256 with 'kvnode plugin activate'")
	ErrNoConflict = errors.New("no such conflict: 'kvnode conflict ls' lists them")
	ErrNoMember   = errors.New("no such member: 'kvnode cluster members' lists them")
	// ErrNotEmpty refuses to restore into a table that has data.
	ErrNotEmpty = errors.New("a table has data already: restore with --merge to merge the backup into it, or with --replace to have the table as in the backup")
	// ErrNotNumber means that a value is not an integer, or that the result would not fit in 64
	// bits.
	ErrNotNumber = errors.New("the value is not an integer")
	// ErrOldMembers refuses a feature that some known member's release does not understand.
	ErrOldMembers = errors.New("not all members understand this yet: upgrade them, or 'kvnode cluster forget' those that are permanently gone")
	// ErrMemberConnected refuses to forget a member that is connected.
	ErrMemberConnected = errors.New("this member is connected: stop it first")
)

// Errors caused by concurrent writes. Read again, and decide again.
var (
	// ErrConflict means that the condition of a write failed, or that something read by a
	// transaction has changed. Nothing was written.
	ErrConflict = errors.New("conflict: the key is not as the write expects it")
	// ErrStaleContext refuses a write to a three-way table whose context comes from a read that the
	// node cannot reconstruct. This attempt was not applied. [Save] and [Modify] handle it, by sending
	// the base; see [WithBase].
	ErrStaleContext = errors.New("stale context: the value that was read is no longer known here: send it as the base, " +
		"with save, 'kvnode put --base-file' or the header Kvnode-Base-Length, or read the key again")
	// ErrErased refuses an edit of a value that has been erased since it was read, however long ago. Nothing was
	// written. The key can be created again.
	ErrErased = errors.New("erased: the value that was read has been erased since, and this edit would bring it back: " +
		"discard the edit, and read the key again")
	// ErrNotOpen refuses to resolve a conflict that has ended because the key's versions have
	// changed.
	ErrNotOpen = errors.New("the key has changed since this conflict: 'kvnode conflict ls --open' lists what is open")
	// ErrTooManySiblings refuses a write that would add another sibling to a key that already has
	// too many.
	ErrTooManySiblings = errors.New("too many siblings: read the key and write with the context of that read")
)

// Errors about the state of the cluster. Nothing was applied unless the comment says otherwise, and
// a retry may succeed.
var (
	ErrNotReady = errors.New("node not ready: it is still catching up with its peers, try again")
	// ErrBlocked means that a device has a pending write that needs a person. It wraps ErrConflict.
	ErrBlocked = reword.As("a pending write is blocked", ErrConflict)
	// ErrStale means that a read replica's copy is older than its limit. It wraps ErrNotReady.
	ErrStale = reword.As("the replica's copy is too stale", ErrNotReady)
	// ErrClosed means that the node has stopped or is restarting.
	ErrClosed = errors.New("node closed: try again when it has restarted, or at another node")
	// ErrDiskFull refuses a write because too few nodes have free disk space. It wraps ErrNoQuorum.
	ErrDiskFull error = diskFullError{}
	// ErrMemoryFull refuses a write that would add data, because a member's data have reached their
	// share of its memory. It wraps ErrNoQuorum.
	ErrMemoryFull error = memoryFullError{}
	// ErrNoQuorum means that too few nodes are reachable. The error that wraps it names the cause
	// and a next step.
	ErrNoQuorum = errors.New("no quorum, nothing was written")
	// ErrNotAcknowledged means that the write was applied and may still replicate, but fewer nodes
	// confirmed it in time than its AckLevel requires. If the error also wraps ErrClosed or a
	// context's error, that is why the wait ended. On a strong table it occurs at AckAll, and
	// for a retry whose result was too large to keep. In both cases the write is committed.
	//
	// If the write was forwarded to its key's home node and that node did not reply, the write may
	// or may not have been applied. Written.Contexts then holds empty strings.
	ErrNotAcknowledged = errors.New("not acknowledged in time: this node has the write, and may still pass it to the others")
	// ErrOverloaded refuses work beyond a limit, and ends a watch whose reader does not keep up.
	ErrOverloaded = errors.New("overloaded: try again later, or ask for less at once")
	// ErrNameTaken stops a node that joins a cluster in which another live node has its name. It
	// also refuses the writes of such a read replica to owned tables.
	ErrNameTaken = errors.New("another live node has this name: start this one with another --name")
	// ErrOldRelease stops a node that joins a cluster which already uses features that the node
	// does not understand.
	ErrOldRelease = errors.New("this node is of an older release than the cluster")
)

// Errors of strong tables. After ErrOutcomeUnknown a write may have been applied, or may still be;
// retry it with the same CallOptions.IdempotencyKey. After ErrNotAcknowledged it is committed.
// After any other error it was not applied and never will be.
var (
	ErrOutcomeUnknown = errors.New("outcome unknown: the write may have been applied, or may still be")
	ErrTwoGroups      = errors.New("two groups of voters have strong tables, and 'kvnode cluster adopt' has to join them")
	ErrLocked         = errors.New("locked: another transaction holds what this one needs, try again")
	ErrTxnTooLarge    = errors.New("transaction too large: it has at most 8 MiB and 10,000 keys; split it")
	ErrBadTxn         = errors.New("bad transaction")
	// ErrCompacted ends a watch that has fallen so far behind that it would miss changes. Watch
	// again from the last token.
	ErrCompacted = errors.New("the change log no longer has these changes")
	// ErrUnsupported refuses an operation that this kind of table or this node does not support.
	ErrUnsupported = errors.New("not supported")
)

// Errors of function calls. Nothing was written.
var (
	// ErrBadCall refuses a [FunctionCall] without a plugin, with too few, too many or repeated
	// keys, or with too large an argument.
	ErrBadCall = errors.New("bad call")
	// ErrRefused and ErrTrapped are returned as a [*FunctionError].
	ErrRefused = errors.New("the function refused")
	ErrTrapped = errors.New("the function trapped")
)

// Errors of indexes and transforms. Nothing was written.
var (
	// ErrBadIndex refuses the path of a field, one index too many, or the values of an [IndexQuery].
	ErrBadIndex = errors.New("bad index")
	ErrNoIndex  = errors.New("no such index: 'kvnode table index ls' lists them")
	// ErrIndexExists refuses an index that differs from the one that its field already has.
	ErrIndexExists = errors.New("the field has another index")
	// ErrDuplicate means that two keys would have the same value in a unique index.
	ErrDuplicate = errors.New("duplicate")
	// ErrIndexBuilding refuses a read of an index that is not built yet. It wraps ErrNotReady, but
	// no other node would do better.
	ErrIndexBuilding = reword.As("the index is still being built: 'kvnode table info' shows how far it is", ErrNotReady)
	ErrNoTransform   = errors.New("the table is not being transformed: 'kvnode table info' shows its last jobs")
	// ErrCancelled is the error of a [Job] whose transform was cancelled or whose index was dropped.
	ErrCancelled = errors.New("cancelled")
)

// Errors of locks; see [Locker].
var (
	// ErrBadLock refuses invalid LockOptions, and a key that holds something other than a lock.
	ErrBadLock  = errors.New("bad lock")
	ErrLockHeld = errors.New("the lock is held")
	// ErrLockLost means that another may hold the lock, now or soon.
	ErrLockLost = errors.New("the lock was lost")
)

// RefusedKeysError reports a batch on a table with [HomeOrder] that some home nodes applied and
// others refused. It wraps both ErrNotAcknowledged, because part of the batch was written, and Err.
type RefusedKeysError struct {
	// Keys were not written, and Err is the reason.
	Keys []string
	Err  error
}

// Error implements error. It names the first few keys.
func (e *RefusedKeysError) Error() string {
	return fmt.Sprintf("written in part: the homes of %d keys have refused them, first of all %.64q: %v", len(e.Keys), e.Keys[:min(len(e.Keys), 8)], e.Err)
}

// Unwrap returns ErrNotAcknowledged and Err.
func (e *RefusedKeysError) Unwrap() []error { return []error{ErrNotAcknowledged, e.Err} }

type diskFullError struct{}

func (diskFullError) Error() string { return "disk full: nothing was written" }
func (diskFullError) Unwrap() error { return ErrNoQuorum }

type memoryFullError struct{}

func (memoryFullError) Error() string { return "memory full: nothing was written" }
func (memoryFullError) Unwrap() error { return ErrNoQuorum }
