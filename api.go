package kvnode

import (
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/kv"
)

// The words of package kv, named here so that programs which embed a node need one import.
type (
	// Entry is what a reader sees of a key.
	Entry = kv.Entry
	// Version is one sibling of a key.
	Version = kv.Version
	// State says how an entry's value came about.
	State = kv.State
	// KV is a key with its new value.
	KV = kv.KV
	// Written is the outcome of a write.
	Written = kv.Written
	// WriteOption changes one write.
	WriteOption = kv.WriteOption
	// Pattern selects entries.
	Pattern = kv.Pattern
	// Change is one step of a watched key.
	Change = kv.Change
	// WatchMark is what a watch says of itself.
	WatchMark = kv.WatchMark
	// Query selects entries by pattern, prefix and range, a page at a time; see [kv.Query].
	Query = kv.Query
	// Page is some of the entries that a Query selects.
	Page = kv.Page
	// Explanation is how a key stands in the cluster.
	Explanation = kv.Explanation
	// Holding is what one member has of a key.
	Holding = kv.MemberVersions
	// Counted is the outcome of Incr.
	Counted = kv.Counted
	// UpdateFunc returns the next value of a key, given what is there.
	UpdateFunc = kv.UpdateFunc
	// RefusedKeysError names the keys of a batch that their homes have not written.
	RefusedKeysError = kv.RefusedKeysError

	// TableOptions say what a table is like.
	TableOptions = kv.TableOptions
	// TableType says how a table's keys are indexed.
	TableType = kv.TableType
	// AckLevel says how many nodes have applied a write when it returns.
	AckLevel = kv.AckLevel
	// Policy says what a reader sees of a conflict that no handler decides.
	Policy = kv.Policy
	// Sync says whether writes to a table on disc wait until they are there.
	Sync = kv.Sync
	// Storage says where a table is kept.
	Storage = kv.Storage
	// Deletes says what becomes of a delete that a concurrent put has not seen, nor it the put.
	Deletes = kv.Deletes
	// Order says where the writes of a table are decided.
	Order = kv.Order
	// TTL is a table's time to live, as people write it.
	TTL = kv.TTL
	// TableInfo describes one table at this node.
	TableInfo = kv.TableInfo

	// Handler is what runs for a table's conflicts.
	Handler = kv.Handler
	// Limits bound a handler.
	Limits = kv.Limits
	// Reset says what a handler's call may find of the calls before it.
	Reset = kv.Reset
	// PluginInfo describes one installed module.
	PluginInfo = kv.PluginInfo
	// InstallOption changes one installation.
	InstallOption = kv.InstallOption
	// CheckSummary counts the laws of a check report.
	CheckSummary = kv.CheckSummary
	// RunStats counts what came of the runs of a module at one node.
	RunStats = kv.RunStats
	// LogLine is something that a handler has printed, or why it trapped.
	LogLine = kv.LogLine
	// ShadowReport says what a table's shadow has been found to change.
	ShadowReport = kv.ShadowReport
	// Difference is a conflict that would end differently under the shadow.
	Difference = kv.Difference

	// Conflict is one entry of the journal.
	Conflict = kv.Conflict
	// Outcome is how a conflict ends under one handler.
	Outcome = kv.Outcome
	// JournalOption chooses among the entries of the journal.
	JournalOption = kv.JournalOption
	// Resolution is how somebody ends a conflict by hand.
	Resolution = kv.Resolution
	// Settlement counts what became of keys that were to be settled.
	Settlement = kv.Settlement
	// ReplayQuery chooses recorded conflicts, and what is to judge them.
	ReplayQuery = kv.ReplayQuery
	// Replayed is what a module makes of a recorded conflict.
	Replayed = kv.Replayed

	// Member is one known node of the cluster.
	Member = kv.Member
	// Status describes one node.
	Status = kv.Status
	// Release numbers what a node understands of what others write and send.
	Release = kv.Release
)

// What happens in a node, for Config.Events.
type (
	// Event is something that an operator may want to know.
	Event = engine.Event
	// EventKind names what happened.
	EventKind = engine.EventKind
)

// Limits of what a client may send.
const (
	MaxKeyBytes    = kv.MaxKeyBytes
	MaxValueBytes  = kv.MaxValueBytes
	MaxModuleBytes = kv.MaxModuleBytes
	MaxBatch       = kv.MaxBatch
	MaxBatchBytes  = kv.MaxBatchBytes
	MaxCheckBytes  = kv.MaxCheckBytes
)

// The table types.
const (
	Set        = kv.Set
	OrderedSet = kv.OrderedSet
)

// The acknowledgement levels.
const (
	AckLocal  = kv.AckLocal
	AckOne    = kv.AckOne
	AckQuorum = kv.AckQuorum
	AckAll    = kv.AckAll
)

// The policies for tables without a handler.
const (
	Keep        = kv.Keep
	LWW         = kv.LWW
	RestartNode = kv.RestartNode
)

// What becomes of deletes.
const (
	HiddenDeletes  = kv.HiddenDeletes
	VisibleDeletes = kv.VisibleDeletes
)

// Where tables are kept; see package kv.
const (
	InMemory = kv.InMemory
	OnDisc   = kv.OnDisk
)

// When a table on disc is written there; see package kv. Times are such as "100ms".
const (
	SyncAlways = kv.SyncAlways
	SyncNever  = kv.SyncNever
)

// Where writes are decided.
const (
	AnyOrder  = kv.AnyOrder
	HomeOrder = kv.HomeOrder
)

// Times to live: none for a table, none for a write, and the bounds of others.
const (
	NoTTL   = kv.NoTTL
	Forever = kv.Forever
	MinTTL  = kv.MinTTL
	MaxTTL  = kv.MaxTTL
)

// What a handler's call may find of the calls before it.
const (
	ResetStrict = kv.ResetStrict
	ResetNone   = kv.ResetNone
)

// The states of an entry.
const (
	Single      = kv.Single
	Resolved    = kv.Resolved
	Kept        = kv.Kept
	Failed      = kv.Failed
	Quarantined = kv.Quarantined
	Disabled    = kv.Disabled
	Unavailable = kv.Unavailable
	Pending     = kv.Pending
	ByHand      = kv.ByHand
	Settled     = kv.Settled
	Overwritten = kv.Overwritten
)

// LevelTrap is the level of a line that says why a handler trapped.
const LevelTrap = kv.LevelTrap

// The kinds of events; see [engine.EventKind].
const (
	EventMemberUp        = engine.EventMemberUp
	EventMemberDown      = engine.EventMemberDown
	EventForgotten       = engine.EventForgotten
	EventReady           = engine.EventReady
	EventRelease         = engine.EventRelease
	EventOptionsDiffer   = engine.EventOptionsDiffer
	EventTableDropped    = engine.EventTableDropped
	EventConflict        = engine.EventConflict
	EventJudged          = engine.EventResolved
	EventTrap            = engine.EventTrap
	EventRestart         = engine.EventRestart
	EventHandlerActive   = engine.EventHandlerActive
	EventImpure          = engine.EventImpure
	EventHandlerDisabled = engine.EventHandlerDisabled
	EventShadowed        = engine.EventShadowed
	EventHandlerStopped  = engine.EventHandlerStopped
	EventBehind          = engine.EventBehind
	EventRepaired        = engine.EventRepaired
	EventAlarm           = engine.EventAlarm
	EventNameTaken       = engine.EventNameTaken
	EventClosed          = engine.EventClosed
	EventRetired         = engine.EventRetired
	EventRestored        = engine.EventRestored
	EventBrought         = engine.EventWritesReplayed
	EventError           = engine.EventError
	EventCorrupt         = engine.EventCorrupt
	EventDiverged        = engine.EventDiverged
	EventMended          = engine.EventCorruptionRepaired
	EventDisputed        = engine.EventDisputed
	EventUnmended        = engine.EventCorruptionUnrepaired
)

// Errors about what was asked. The caller must change the request.
var (
	ErrBadTableName   = kv.ErrBadTableName
	ErrBadOption      = kv.ErrBadOption
	ErrBadKey         = kv.ErrBadKey
	ErrValueTooLarge  = kv.ErrValueTooLarge
	ErrBadPattern     = kv.ErrBadPattern
	ErrBadContext     = kv.ErrBadContext
	ErrBadModule      = kv.ErrBadModule
	ErrModuleTooLarge = kv.ErrModuleTooLarge
	ErrBadResolution  = kv.ErrBadResolution
	ErrBadSiblings    = kv.ErrBadSiblings
	ErrBadLimits      = kv.ErrBadLimits
	ErrBadCheck       = kv.ErrBadCheck
	ErrBuiltinName    = kv.ErrBuiltinName
	ErrBadPluginName  = kv.ErrBadPluginName
	ErrBadBackup      = kv.ErrBadBackup
	ErrBadTTL         = kv.ErrBadTTL
	ErrBadToken       = kv.ErrBadToken
)

// Errors about what is there.
var (
	ErrNotFound        = kv.ErrNotFound
	ErrNoTable         = kv.ErrNoTable
	ErrTableExists     = kv.ErrTableExists
	ErrNoPlugin        = kv.ErrNoPlugin
	ErrNoHandler       = kv.ErrNoHandler
	ErrAmbiguous       = kv.ErrAmbiguous
	ErrPluginInUse     = kv.ErrPluginInUse
	ErrNoShadow        = kv.ErrNoShadow
	ErrNoEarlier       = kv.ErrNoEarlier
	ErrNoConflict      = kv.ErrNoConflict
	ErrNoMember        = kv.ErrNoMember
	ErrNotEmpty        = kv.ErrNotEmpty
	ErrMemberConnected = kv.ErrMemberConnected
	ErrNotNumber       = kv.ErrNotNumber
	ErrOldMembers      = kv.ErrOldMembers
)

// What an UpdateFunc returns in place of a value.
var (
	ErrDeleteKey = kv.ErrDeleteKey
	ErrLeaveKey  = kv.ErrLeaveKey
)

// Errors about other versions. The caller reads again and decides anew.
var (
	ErrConflict        = kv.ErrConflict
	ErrNotOpen         = kv.ErrNotOpen
	ErrTooManySiblings = kv.ErrTooManySiblings
)

// Errors about the cluster's state. Nothing was applied unless the comment says so; trying again
// may help.
var (
	ErrNotReady        = kv.ErrNotReady
	ErrClosed          = kv.ErrClosed
	ErrNoQuorum        = kv.ErrNoQuorum
	ErrDiskFull        = kv.ErrDiskFull
	ErrNotAcknowledged = kv.ErrNotAcknowledged
	ErrOverloaded      = kv.ErrOverloaded
	ErrNameTaken       = kv.ErrNameTaken
	ErrOldRelease      = kv.ErrOldRelease
)

// The words of consistent tables.
type (
	// Consistency is the kind of a table.
	Consistency = kv.Consistency
	// Terms say how a consistent table is asked; see [kv.WithTerms].
	Terms = kv.CallOptions
)

// The kinds of table.
const (
	Eventual = kv.Eventual
	Strong   = kv.Strong
)

// Errors of consistent tables; see package kv.
var (
	ErrOutcomeUnknown = kv.ErrOutcomeUnknown
	ErrLocked         = kv.ErrLocked
	ErrTwoGroups      = kv.ErrTwoGroups
	ErrTxnTooLarge    = kv.ErrTxnTooLarge
	ErrBadTxn         = kv.ErrBadTxn
	ErrCompacted      = kv.ErrCompacted
	ErrUnsupported    = kv.ErrUnsupported
)

// WithContext makes a write replace only what the read that returned the token has seen; see [kv.WithContext].
func WithContext(token string) WriteOption { return kv.WithContext(token) }

// IfUnchanged makes a write conditional; see [kv.IfUnchanged].
func IfUnchanged(token string) WriteOption { return kv.IfUnchanged(token) }

// IfAbsent makes a write conditional: ErrConflict when the key has a value.
func IfAbsent() WriteOption { return kv.IfAbsent() }

// IfPresent makes a write conditional: ErrConflict when the key has no value.
func IfPresent() WriteOption { return kv.IfPresent() }

// WithTTL lets what is written end after a time, or stay Forever, whatever the table says.
func WithTTL(ttl time.Duration) WriteOption { return kv.WithTTL(ttl) }

// WithAck overrides the table's acknowledgement level; see [kv.WithAck].
func WithAck(level AckLevel) WriteOption { return kv.WithAck(level) }

// OfTable chooses the conflicts of one table; see [kv.OfTable].
func OfTable(name string) JournalOption { return kv.OfTable(name) }

// OfKey chooses the conflicts of one key; see [kv.OfKey].
func OfKey(key string) JournalOption { return kv.OfKey(key) }

// OnlyOpen chooses the conflicts that are not over; see [kv.OnlyOpen].
func OnlyOpen() JournalOption { return kv.OnlyOpen() }

// AtMost chooses the newest n conflicts; see [kv.AtMost].
func AtMost(n int) JournalOption { return kv.AtMost(n) }

// WithCheck lets a check report come along with a module; see [kv.WithCheck].
func WithCheck(report []byte) InstallOption { return kv.WithCheck(plain(report)) }

// ReadCheck reads the summary of a check report, or says what is wrong with it; see [kv.ReadCheck].
func ReadCheck(report []byte, sha256 string) (CheckSummary, error) {
	return kv.ReadCheck(plain(report), sha256)
}

// plain is a report without what an editor has added to it; one that is no text is for the engine to refuse.
func plain(report []byte) []byte {
	if text, err := input.Document(report); err == nil {
		return text
	}
	return report
}

// Tag returns what of a context names the versions that stand at the key; see [kv.Tag].
func Tag(context string) string { return kv.Tag(context) }

// What WatchSince takes in place of a token, and the marks that it yields; see [kv.Resumer].
const (
	SinceNow   = kv.SinceNow
	SinceStart = kv.SinceStart
	Restarted  = kv.Restarted
	Synced     = kv.Synced
	Progressed = kv.Progressed
)
