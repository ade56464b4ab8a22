package kv

import (
	"errors"
	"fmt"
)

// Errors about what was asked. The caller must change the request.
var (
	ErrBadTableName  = errors.New("bad table name: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit")
	ErrBadOption     = errors.New("bad table option")
	ErrBadKey        = errors.New("bad key: a key has 1 to 1024 bytes")
	ErrValueTooLarge = errors.New("value too large: a value has at most 8 MiB; store larger things in parts")
	ErrBadPattern    = errors.New("bad pattern")
	ErrBadContext    = errors.New("bad context: use the token of a read of this very key, unchanged, or none")
	ErrBadModule     = errors.New("bad module")
	// ErrModuleTooLarge is an ErrBadModule.
	ErrModuleTooLarge = fmt.Errorf("%w: a module has at most 16 MiB; strip it of debug information, or leave libraries out", ErrBadModule)
	ErrBadResolution  = errors.New("bad resolution")
	// ErrBadSiblings refuses siblings that would be no conflict, or that the table would not show.
	ErrBadSiblings = errors.New("bad siblings")
	ErrBadLimits   = errors.New("bad limits of a handler")
	// ErrBadCheck is about the report that comes with a module.
	ErrBadCheck = errors.New("bad check report: give the one that 'kvnode plugin check' has written for this very module, at most 16 KiB of JSON")
	// ErrBuiltinName refuses a module under the name of a handler that every node brings along.
	ErrBuiltinName   = errors.New("this name belongs to a built-in handler: install the module under another name, and give that to 'kvnode plugin activate'")
	ErrBadPluginName = errors.New("bad plugin name: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit")
	// ErrBadTTL is about a time to live, or a moment at which a key is to end.
	ErrBadTTL = errors.New("bad time to live: use seconds, a time from 1ms to 100 years such as 30m, 12h or 7d, or none")
	// ErrBadToken is about the token of a page or of a watch.
	ErrBadToken = errors.New("bad token")
	// ErrBadBackup is about a file that is no backup, is damaged or cut off, or of a later format.
	ErrBadBackup = errors.New("bad backup")
)

// Errors about what is there.
var (
	ErrNotFound    = errors.New("key not found")
	ErrNoTable     = errors.New("no such table: create it with 'kvnode table create'")
	ErrTableExists = errors.New("table exists with other options")
	ErrNoPlugin    = errors.New("no such plugin: install it with 'kvnode plugin install'")
	ErrNoHandler   = errors.New("the table has no handler: activate one with 'kvnode plugin activate'")
	// ErrAmbiguous refuses a name or a beginning of a SHA-256 that stands for several modules,
	// where one is wanted.
	ErrAmbiguous = errors.New("this names several modules: give NAME@NUMBER as 'kvnode plugin ls' shows it")
	// ErrPluginInUse refuses to remove a module that judges a table, or is a table's shadow.
	ErrPluginInUse = errors.New("the module is in use: activate another one first, or end the shadow with 'kvnode plugin activate TABLE --shadow --off'")
	ErrNoShadow    = errors.New("the table has no shadow: start one with 'kvnode plugin activate TABLE PLUGIN --shadow'")
	// ErrNoEarlier refuses a way back where nothing was activated before, or nothing of it is
	// installed any more.
	ErrNoEarlier  = errors.New("no earlier handler to go back to: activate one by its SHA-256 with 'kvnode plugin activate'")
	ErrNoConflict = errors.New("no such conflict: 'kvnode conflict ls' lists them")
	ErrNoMember   = errors.New("no such member: 'kvnode cluster members' lists them")
	// ErrNotEmpty refuses to restore a table over one that has data.
	ErrNotEmpty = errors.New("a table has data already: restore with --merge to add what is missing and keep the rest, or with --replace to have the table as in the backup")
	// ErrNotNumber refuses to count on a value that is no whole number, or would not be one of 64 bits.
	ErrNotNumber = errors.New("the value is no number to count on")
	// ErrOldMembers refuses what some known member does not understand yet.
	ErrOldMembers = errors.New("not all members understand this yet: upgrade them, or 'kvnode cluster forget' those that are gone for good")
	// ErrMemberConnected refuses to forget a live member.
	ErrMemberConnected = errors.New("this member is connected: stop it first")
)

// Errors about other versions. The caller reads again and decides anew.
var (
	// ErrConflict refuses a conditional write: other versions stand at the key than those that were
	// read.
	ErrConflict = errors.New("conflict: the key is not as the write expects it")
	// ErrNotOpen refuses to resolve a conflict that is over: the key has other versions by now.
	ErrNotOpen = errors.New("the key has other versions by now than this conflict: 'kvnode conflict ls --open' lists what is open")
	// ErrTooManySiblings refuses a write that would only add to a key that has too many siblings
	// already.
	ErrTooManySiblings = errors.New("too many siblings: read the key and write with the context of that read")
)

// Errors about the cluster's state. Nothing was applied unless the comment says so; trying again
// may help.
var (
	ErrNotReady = errors.New("node not ready: it is still catching up with its peers, try again")
	// ErrClosed means that the node has ended, or goes down for a restart.
	ErrClosed = errors.New("node closed: try again when it has restarted, or at another node")
	// ErrDiskFull refuses a write for which too few disks have room. It is an ErrNoQuorum.
	ErrDiskFull error = diskFullError{}
	// ErrNoQuorum comes with a text that names the cause and a next step.
	ErrNoQuorum = errors.New("no quorum, nothing was written")
	// ErrNotAcknowledged means that the write is applied here and may spread, but the asked number
	// of nodes has not confirmed it in time. With ErrClosed or a context's error in its chain, that
	// is why nobody waited longer. Of a write that the home of its key has not answered it means that
	// it may have been applied there: the Contexts of its Written are empty strings then.
	ErrNotAcknowledged = errors.New("not acknowledged in time: written here, it may still spread")
	// ErrOverloaded ends a watch whose reader does not keep up, and refuses work beyond a bound.
	ErrOverloaded = errors.New("overloaded: try again later, or ask for less at once")
	// ErrNameTaken stops a node that joined a cluster in which another live node has its name.
	ErrNameTaken = errors.New("another live node has this name: start this one with another --name")
	// ErrOldRelease stops a node that would join a cluster whose members all understand, and use,
	// what it does not.
	ErrOldRelease = errors.New("this node is of an older release than the cluster")
)

// Errors of consistent tables. After any error but ErrOutcomeUnknown a write
// to them is not applied, and never will be.
var (
	ErrOutcomeUnknown = errors.New("outcome unknown: the write may have been applied, or may still be")
	ErrTwoGroups      = errors.New("two groups of voters have kept consistent tables, and 'kvnode cluster adopt' has to join them")
	ErrLocked         = errors.New("locked: another transaction holds what this one needs, try again")
	ErrTxnTooLarge    = errors.New("transaction too large: it has at most 8 MiB and 10,000 keys; split it")
	ErrBadTxn         = errors.New("bad transaction")
	// ErrCompacted ends a watch that would miss changes.
	ErrCompacted = errors.New("the change log begins later")
	// ErrUnsupported refuses what this kind of table, or this node, cannot do.
	ErrUnsupported = errors.New("not supported")
)

// RefusedKeysError is the error of a batch that some homes have written and others have not, in a
// table with [HomeOrder]. It is an ErrNotAcknowledged, since something is written, and an Err.
type RefusedKeysError struct {
	// Keys were not written, for the reason Err.
	Keys []string
	Err  error
}

// Error implements error. It names the first keys.
func (e *RefusedKeysError) Error() string {
	return fmt.Sprintf("written in part: the homes of %d keys have refused them, first of all %.64q: %v", len(e.Keys), e.Keys[:min(len(e.Keys), 8)], e.Err)
}

// Unwrap makes it both errors.
func (e *RefusedKeysError) Unwrap() []error { return []error{ErrNotAcknowledged, e.Err} }

type diskFullError struct{}

func (diskFullError) Error() string { return "disk full: nothing was written" }
func (diskFullError) Unwrap() error { return ErrNoQuorum }
