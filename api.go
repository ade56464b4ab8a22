package kvnode

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/kv"
)

// Aliases of the types in package kv, so that a program that embeds a node needs only one import.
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
	// WriteOption is an option of a write.
	WriteOption = kv.WriteOption
	// Pattern selects entries.
	Pattern = kv.Pattern
	// Change is the new state of a watched key.
	Change = kv.Change
	// PreviousValue is the state of a watched key before a change.
	PreviousValue = kv.PreviousValue
	// WatchMark reports the progress of a watch.
	WatchMark = kv.WatchMark
	// Query selects entries by pattern, prefix and range, a page at a time; see [kv.Query].
	Query = kv.Query
	// Page is one page of the entries that a Query selects.
	Page = kv.Page
	// Explanation describes the versions of a key across the cluster.
	Explanation = kv.Explanation
	// MemberVersions lists the versions of a key that one member has.
	MemberVersions = kv.MemberVersions
	// Counted is the outcome of Incr.
	Counted = kv.Counted
	// UpdateFunc returns the next value of a key, given its current entry.
	UpdateFunc = kv.UpdateFunc
	// RefusedKeysError names the keys of a batch that their home nodes did not write.
	RefusedKeysError = kv.RefusedKeysError
	// UnconfirmedSaveError reports a save that may or may not count, with the key by which to repeat it.
	UnconfirmedSaveError = kv.UnconfirmedSaveError

	// TableOptions are the settings of a table.
	TableOptions = kv.TableOptions
	// TableType says how a table's keys are indexed.
	TableType = kv.TableType
	// AckLevel says how many nodes have applied a write when it returns.
	AckLevel = kv.AckLevel
	// Policy says what readers see of a conflict that no handler resolves.
	Policy = kv.Policy
	// Sync says whether writes to a table on disk wait for the sync.
	Sync = kv.Sync
	// Storage says whether a table is kept in memory or on disk.
	Storage = kv.Storage
	// Deletes says how a delete that is concurrent with a put is treated.
	Deletes = kv.Deletes
	// MergeMode says how a table's handler is applied to concurrent versions.
	MergeMode = kv.MergeMode
	// Order says whether a table's writes go through the home node of their key.
	Order = kv.Order
	// TTL is a time to live as text, such as "90" or "1h30m".
	TTL = kv.TTL
	// Grace is how long an owned table keeps the rows of a node that is gone, such as "15s".
	Grace = kv.Grace
	// TableInfo describes one table at this node.
	TableInfo = kv.TableInfo

	// Handler identifies the module that resolves a table's conflicts.
	Handler = kv.Handler
	// Activation holds the choices of [Node.ActivateWith].
	Activation = kv.Activation
	// Limits bound a handler's memory, fuel and output.
	Limits = kv.Limits
	// Reset says whether a handler's memory is reset between calls.
	Reset = kv.Reset
	// PluginInfo describes one installed module.
	PluginInfo = kv.PluginInfo
	// InstallOption is an option of [Node.InstallPlugin].
	InstallOption = kv.InstallOption
	// CheckSummary counts the properties in a check report.
	CheckSummary = kv.CheckSummary
	// RunStats counts the runs of a module at one node, by outcome.
	RunStats = kv.RunStats
	// LogLine is a line that a handler has printed, or the reason for a trap.
	LogLine = kv.LogLine
	// ShadowReport compares a table's shadow handler with its active one.
	ShadowReport = kv.ShadowReport
	// Difference is a conflict that the shadow handler resolves differently.
	Difference = kv.Difference
	// Refusal is a write that the shadow's check would have refused.
	Refusal = kv.Refusal

	// Conflict is one entry of the journal.
	Conflict = kv.Conflict
	// MergeCall is one call of the handler in a three-way merge.
	MergeCall = kv.MergeCall
	// Outcome is the result of one handler for a conflict.
	Outcome = kv.Outcome
	// Overlap is one place at which a handler had to choose between changes.
	Overlap = kv.Overlap
	// Decision is the answer of one of a plugin's own rules.
	Decision = kv.Decision
	// Excerpt is what a version has at an overlap.
	Excerpt = kv.Excerpt
	// Author says who wrote a version.
	Author = kv.Author
	// JournalOption filters the journal of conflicts.
	JournalOption = kv.JournalOption
	// Resolution says how to resolve a conflict by hand.
	Resolution = kv.Resolution
	// Settlement is the result of [Node.Settle].
	Settlement = kv.Settlement
	// HistoryQuery selects a page of a key's history.
	HistoryQuery = kv.HistoryQuery
	// HistoryPage is the result of [Node.History].
	HistoryPage = kv.HistoryPage
	// Revision is an edit with its values.
	Revision = kv.Revision
	// Undone is the result of [Node.Undo].
	Undone = kv.Undone
	// UndoQuery selects the edits for [Node.UndoAll].
	UndoQuery = kv.UndoQuery
	// UndoPage is the result of [Node.UndoAll].
	UndoPage = kv.UndoPage
	// UndoneKey is an item of an [UndoPage].
	UndoneKey = kv.UndoneKey
	// TrashQuery selects a page of the deleted keys.
	TrashQuery = kv.TrashQuery
	// TrashPage is the result of [Node.Trash].
	TrashPage = kv.TrashPage
	// EditFeedQuery selects a page of a table's edits.
	EditFeedQuery = kv.EditFeedQuery
	// EditFeedPage is the result of [Node.Edits].
	EditFeedPage = kv.EditFeedPage
	// FeedEdit is an item of an [EditFeedPage].
	FeedEdit = kv.FeedEdit
	// OverlapReport is an item of the result of [Node.OverlapReports].
	OverlapReport = kv.OverlapReport
	// Person is a user, or a device without one.
	Person = kv.Person
	// ReplayQuery selects recorded conflicts, and the module to run on them.
	ReplayQuery = kv.ReplayQuery
	// Replayed is the result of a module for one recorded conflict.
	Replayed = kv.Replayed

	// Member is one known node of the cluster.
	Member = kv.Member
	// SiteStatus describes one site of the cluster.
	SiteStatus = kv.SiteStatus
	// Scope selects which members a request to an eventual table may wait for.
	Scope = kv.Scope
	// Status describes one node.
	Status = kv.Status
	// Release is a node's level of wire and disk formats.
	Release = kv.Release
)

// Size limits for requests.
const (
	MaxKeyBytes    = kv.MaxKeyBytes
	MaxValueBytes  = kv.MaxValueBytes
	MaxModuleBytes = kv.MaxModuleBytes
	MaxBatch       = kv.MaxBatch
	MaxBatchBytes  = kv.MaxBatchBytes
	MaxCheckBytes  = kv.MaxCheckBytes
	MaxCallKeys    = kv.MaxCallKeys
	MaxCallBytes   = kv.MaxCallBytes
)

// The table types.
const (
	Set        = kv.Set
	OrderedSet = kv.OrderedSet
	Bag        = kv.Bag
)

// The acknowledgement levels.
const (
	AckLocal  = kv.AckLocal
	AckOne    = kv.AckOne
	AckQuorum = kv.AckQuorum
	AckAll    = kv.AckAll
	AckRemote = kv.AckRemote
)

// The scopes of eventual tables.
const (
	ClusterScope = kv.ClusterScope
	SiteScope    = kv.SiteScope
)

// The policies for tables without a handler.
const (
	Keep        = kv.Keep
	LWW         = kv.LWW
	RestartNode = kv.RestartNode
)

// How a delete that is concurrent with a put is treated; see [kv.Deletes].
const (
	HiddenDeletes  = kv.HiddenDeletes
	VisibleDeletes = kv.VisibleDeletes
)

// How a table's handler is applied to concurrent versions; see [kv.MergeMode].
const (
	MergeThreeWay = kv.MergeThreeWay
	MergeSiblings = kv.MergeSiblings
	MergeWhole    = kv.MergeWhole
)

// Where a table is stored; see [kv.Storage].
const (
	InMemory = kv.InMemory
	OnDisk   = kv.OnDisk
)

// When writes to a table on disk are synced; see [kv.Sync]. A duration such as "100ms" also works.
const (
	SyncAlways = kv.SyncAlways
	SyncNever  = kv.SyncNever
)

// Where the writes of an eventual table are ordered; see [kv.Order].
const (
	AnyOrder  = kv.AnyOrder
	HomeOrder = kv.HomeOrder
)

// GraceForever makes an owned table keep the rows of a node that is gone.
const GraceForever = kv.GraceForever

// Times to live. NoTTL is for a table and Forever for a write; MinTTL and MaxTTL bound all others.
const (
	NoTTL   = kv.NoTTL
	Forever = kv.Forever
	MinTTL  = kv.MinTTL
	MaxTTL  = kv.MaxTTL
)

// Whether a handler's memory is reset between calls; see [kv.Reset].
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

// LevelTrap is the level of a LogLine that gives the reason for a trap.
const LevelTrap = kv.LevelTrap

// Values of TableOptions.Schema, and its maximum size.
const (
	AnyJSON        = kv.AnyJSON
	NoSchema       = kv.NoSchema
	MaxSchemaBytes = kv.MaxSchemaBytes
)

// Errors for invalid requests. Retrying does not help.
var (
	ErrBadTableName   = kv.ErrBadTableName
	ErrBadOption      = kv.ErrBadOption
	ErrBadKey         = kv.ErrBadKey
	ErrValueTooLarge  = kv.ErrValueTooLarge
	ErrInvalidValue   = kv.ErrInvalidValue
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
	ErrNotOwner       = kv.ErrNotOwner
	ErrBadTTL         = kv.ErrBadTTL
	ErrBadToken       = kv.ErrBadToken
)

// Errors for requests that do not fit the current tables, keys, plugins or members.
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

// Errors that an UpdateFunc returns to delete the key, or to leave it unchanged.
var (
	ErrDeleteKey = kv.ErrDeleteKey
	ErrLeaveKey  = kv.ErrLeaveKey
)

// Errors caused by concurrent writes. Read again before retrying.
var (
	ErrConflict        = kv.ErrConflict
	ErrNotOpen         = kv.ErrNotOpen
	ErrStaleContext    = kv.ErrStaleContext
	ErrErased          = kv.ErrErased
	ErrTooManySiblings = kv.ErrTooManySiblings
)

// Errors about the cluster's state. Retrying may help. Nothing was applied, unless the error's
// comment in package kv says otherwise.
var (
	ErrNotReady        = kv.ErrNotReady
	ErrClosed          = kv.ErrClosed
	ErrNoQuorum        = kv.ErrNoQuorum
	ErrDiskFull        = kv.ErrDiskFull
	ErrMemoryFull      = kv.ErrMemoryFull
	ErrNotAcknowledged = kv.ErrNotAcknowledged
	ErrOverloaded      = kv.ErrOverloaded
	ErrNameTaken       = kv.ErrNameTaken
	ErrOldRelease      = kv.ErrOldRelease
)

// Types for the choice and use of strong tables.
type (
	// Consistency is the kind of a table.
	Consistency = kv.Consistency
	// CallOptions are the options that a context carries, such as an idempotency key; see [kv.WithCallOptions].
	CallOptions = kv.CallOptions
)

// The kinds of table.
const (
	Eventual = kv.Eventual
	Strong   = kv.Strong
)

// Types of locks; see [kv.Locker].
type (
	// Lock is a lock that has been acquired.
	Lock = kv.Lock
	// LockOptions configures [Node.Lock].
	LockOptions = kv.LockOptions
	// LockHolder describes the holder of a lock.
	LockHolder = kv.LockHolder
)

// Errors of locks; see package kv.
var (
	ErrBadLock  = kv.ErrBadLock
	ErrLockHeld = kv.ErrLockHeld
	ErrLockLost = kv.ErrLockLost
)

// Errors of strong tables, and ErrUnsupported for a verb that a kind of table lacks; see package kv.
var (
	ErrOutcomeUnknown = kv.ErrOutcomeUnknown
	ErrLocked         = kv.ErrLocked
	ErrTwoGroups      = kv.ErrTwoGroups
	ErrTxnTooLarge    = kv.ErrTxnTooLarge
	ErrBadTxn         = kv.ErrBadTxn
	ErrCompacted      = kv.ErrCompacted
	ErrUnsupported    = kv.ErrUnsupported
)

// Types of function calls; see [kv.FunctionCaller].
type (
	// FunctionCall describes one call of a plugin's command or query.
	FunctionCall = kv.FunctionCall
	// FunctionResult is the answer to a call.
	FunctionResult = kv.FunctionResult
	// FunctionError reports that a function refused a call or trapped.
	FunctionError = kv.FunctionError
)

// Errors of function calls. Nothing was written.
var (
	ErrBadCall = kv.ErrBadCall
	ErrRefused = kv.ErrRefused
	ErrTrapped = kv.ErrTrapped
)

// Types of indexes, bags and transforms; see [kv.Indexer], [kv.Remover] and [kv.Transformer].
type (
	// Index defines an index on a JSON field.
	Index = kv.Index
	// IndexInfo describes an index.
	IndexInfo = kv.IndexInfo
	// IndexQuery selects entries by an indexed field.
	IndexQuery = kv.IndexQuery
	// Removal is the outcome of Remove.
	Removal = kv.Removal
	// Transform names the command of a transform.
	Transform = kv.Transform
	// Job describes an index build or a transform.
	Job = kv.Job
)

// Errors of indexes and transforms; see package kv.
var (
	ErrBadIndex      = kv.ErrBadIndex
	ErrNoIndex       = kv.ErrNoIndex
	ErrIndexExists   = kv.ErrIndexExists
	ErrDuplicate     = kv.ErrDuplicate
	ErrNoTransform   = kv.ErrNoTransform
	ErrCancelled     = kv.ErrCancelled
	ErrIndexBuilding = kv.ErrIndexBuilding
)

// Types of sharded tables; see [kv.ShardManager].
type (
	// ShardPolicy spreads a strong table over the cluster.
	ShardPolicy = kv.ShardPolicy
	// KeyGroup names a key group by any of its keys.
	KeyGroup = kv.KeyGroup
	// Shard describes one key range.
	Shard = kv.Shard
	// ShardCopy describes one node's copy of a shard.
	ShardCopy = kv.ShardCopy
	// ShardHealth is one node's view of all sharded tables.
	ShardHealth = kv.ShardHealth
	// RecoveredRange is a range whose shard has lost its majority.
	RecoveredRange = kv.RecoveredRange
)

// Limits and defaults of a [ShardPolicy]; see package kv.
const (
	MaxShards         = kv.MaxShards
	DefaultShardBytes = kv.DefaultShardBytes
	NoShardLimit      = kv.NoShardLimit
)

// WithContext makes a write replace only the versions that an earlier read has seen. token is the
// Context of that read; see [kv.WithContext].
func WithContext(token string) WriteOption { return kv.WithContext(token) }

// EditJSON returns a function for Modify or Update that changes a JSON value through a T, and keeps the
// members that T lacks; see [kv.EditJSON].
func EditJSON[T any](change func(*T) error) UpdateFunc { return kv.EditJSON(change) }

// WithBase gives a write the value of the read that its context comes from; see [kv.WithBase].
func WithBase(value []byte) WriteOption { return kv.WithBase(value) }

// IfUnchanged makes a write fail with ErrConflict if the key has changed since the read that
// returned token; see [kv.IfUnchanged].
func IfUnchanged(token string) WriteOption { return kv.IfUnchanged(token) }

// IfAbsent makes a write fail with ErrConflict if the key has a value.
func IfAbsent() WriteOption { return kv.IfAbsent() }

// IfPresent makes a write fail with ErrConflict if the key has no value.
func IfPresent() WriteOption { return kv.IfPresent() }

// AllowUnresolved lets an update replace unresolved siblings, which its function merges itself; see
// [kv.AllowUnresolved].
func AllowUnresolved() WriteOption { return kv.AllowUnresolved() }

// WithTTL sets the time to live of the written keys, overriding the table's. Forever means no expiry.
func WithTTL(ttl time.Duration) WriteOption { return kv.WithTTL(ttl) }

// WithAck overrides the table's acknowledgement level; see [kv.WithAck].
func WithAck(level AckLevel) WriteOption { return kv.WithAck(level) }

// OfTable selects the conflicts of one table.
func OfTable(name string) JournalOption { return kv.OfTable(name) }

// OfKey selects the conflicts of one key.
func OfKey(key string) JournalOption { return kv.OfKey(key) }

// OnlyOpen selects the conflicts whose keys still have the same siblings.
func OnlyOpen() JournalOption { return kv.OnlyOpen() }

// OnlyOverlaps selects the conflicts in which the handler had to choose between changes, open or not.
func OnlyOverlaps() JournalOption { return kv.OnlyOverlaps() }

// Briefly lists conflicts without their versions and values.
func Briefly() JournalOption { return kv.Briefly() }

// OlderThan selects the conflicts that are older than the one with this ID, to continue a listing.
func OlderThan(id string) JournalOption { return kv.OlderThan(id) }

// AtMost selects the newest n conflicts, or all if n is 0.
func AtMost(n int) JournalOption { return kv.AtMost(n) }

// WithCheck installs a check report along with a module; see [kv.WithCheck].
func WithCheck(report []byte) InstallOption { return kv.WithCheck(cleanReport(report)) }

// ReadCheck validates a check report and returns its summary; see [kv.ReadCheck].
func ReadCheck(report []byte, sha256 string) (CheckSummary, error) {
	return kv.ReadCheck(cleanReport(report), sha256)
}

// cleanReport removes what an editor may have added, such as a byte order mark. A report that is
// not text is returned unchanged, for the engine to refuse.
func cleanReport(report []byte) []byte {
	if text, err := input.Document(report); err == nil {
		return text
	}
	return report
}

// Tag returns the part of a causal context that identifies the current versions of the key; see
// [kv.Tag].
func Tag(context string) string { return kv.Tag(context) }

// Starting points that WatchSince accepts in place of a resume token, and the marks that it yields;
// see [kv.Resumer].
const (
	SinceNow   = kv.SinceNow
	SinceStart = kv.SinceStart
	Restarted  = kv.Restarted
	Synced     = kv.Synced
	Progressed = kv.Progressed
)

// MemoryStatus describes the memory of a node.
type MemoryStatus = kv.MemoryStatus

// ScratchStatus describes the values that a node has moved out of memory.
type ScratchStatus = kv.ScratchStatus

// Types for backup and restore.
type (
	// BackupOption is an option of [Node.Backup].
	BackupOption = kv.BackupOption
	// RestoreOption is an option of [Node.Restore].
	RestoreOption = kv.RestoreOption
	// RestoreMode says what a restore does with tables that already have data.
	RestoreMode = kv.RestoreMode
	// Restored is the result of a restore.
	Restored = kv.Restored
	// RestoredTable is the result of a restore for one table.
	RestoredTable = kv.RestoredTable
)

// The modes of a restore.
const (
	RestoreEmpty   = kv.RestoreEmpty
	RestoreMerge   = kv.RestoreMerge
	RestoreReplace = kv.RestoreReplace
)

// BackupTables limits a backup to the named tables; see [kv.BackupTables].
func BackupTables(names ...string) BackupOption { return kv.BackupTables(names...) }

// BackupWait bounds how long the node may take to catch up with the other members before the backup.
func BackupWait(d time.Duration) BackupOption { return kv.BackupWait(d) }

// RestoreTables limits a restore to the named tables; see [kv.RestoreTables].
func RestoreTables(names ...string) RestoreOption { return kv.RestoreTables(names...) }

// RestoreAs says what a restore does with tables that already have data.
func RestoreAs(mode RestoreMode) RestoreOption { return kv.RestoreAs(mode) }

// RestoreStorage sets the storage of the tables that a restore creates; see [kv.RestoreStorage].
func RestoreStorage(where Storage) RestoreOption { return kv.RestoreStorage(where) }

// RestoreOldMembers lets RestoreReplace take the members of spaces back too; see [kv.RestoreOldMembers].
func RestoreOldMembers() RestoreOption { return kv.RestoreOldMembers() }

// Types of content tables.
type (
	// Content is the hash, the size and the media type of a value.
	Content = kv.Content
	// ContentStatus describes the chunk store of one node.
	ContentStatus = kv.ContentStatus
	// ContentCheck is the result of [Node.CheckContent].
	ContentCheck = kv.ContentCheck
	// KeyCopies is a key that lacks copies.
	KeyCopies = kv.KeyCopies
)

// Errors of content tables; see package kv.
var (
	ErrContentUnavailable = kv.ErrContentUnavailable
	ErrContentLost        = kv.ErrContentLost
)

// WithContentType stores a media type with a value of a content table; see [kv.WithContentType].
func WithContentType(mediaType string) WriteOption { return kv.WithContentType(mediaType) }
